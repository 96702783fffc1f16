import Bytes

/// Names the first of any number of keys in a message.
public struct KeySample {
    private static let mostNames: Int = 10

    private var names: [String] = []
    private var others: Int = 0

    public init() {}

    public mutating func add(_ key: [UInt8]) {
        if names.count < Self.mostNames { names.append(GoText.quoted(key)) } else { others += 1 }
    }

    public var count: Int { names.count + others }

    /// nil if there are none.
    public var text: String? { names.isEmpty ? nil : names.joined(separator: ", ") + (others > 0 ? " and \(others) more" : "") }
}
