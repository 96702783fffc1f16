import Bytes
import CommandLine
import EtcdAPI

/// Two sources side by side: pairs of values where they differ.
public struct KeyDifference {
    private var left: any KeySource
    private var right: any KeySource
    private let dropped: (left: Int, right: Int)
    private var first: KeyValue?
    private var second: KeyValue?
    private var hasBegun = false

    /// - Parameter dropping: so many bytes at the front of the keys are not compared.
    public init(_ left: any KeySource, _ right: any KeySource, dropping dropped: (left: Int, right: Int) = (0, 0)) {
        self.left = left
        self.right = right
        self.dropped = dropped
    }

    public mutating func next(includingEqual: Bool = false) throws(CommandFailure) -> (KeyValue?, KeyValue?)? {
        if !hasBegun {
            hasBegun = true
            first = try left.next()
            second = try right.next()
        }
        while first != nil || second != nil {
            let (old, new) = (first, second)
            let order = order(old, new)
            if order <= 0 { first = try left.next() }
            if order >= 0 { second = try right.next() }
            if order < 0 { return (old, nil) }
            if order > 0 { return (nil, new) }
            if includingEqual || old?.value != new?.value { return (old, new) }
        }
        return nil
    }

    /// Adds a key to the command's report. As in `ctl export`, bytes that are not UTF-8 are in base64, under a name that ends in 64.
    public static func report(_ key: [UInt8], from old: [UInt8]?, to new: [UInt8]?, withValues: Bool = false) {
        var fields: [JSON.Field] = [JSON.Field("change", .string(old == nil ? "added" : new == nil ? "deleted" : "modified"))]
        for case (let name, let bytes?) in [("key", key), ("old", withValues ? old : nil), ("new", withValues ? new : nil)] {
            let text: String? = String(validating: bytes, as: UTF8.self)
            fields.append(
                JSON.Field(text == nil ? name + "64" : name, .string(text ?? GoJSON.base64(bytes).filter { $0 != "\"" })))
        }
        CommandReport.append("differences", .object(fields))
    }

    private func order(_ old: KeyValue?, _ new: KeyValue?) -> Int {
        guard let old else { return 1 }
        guard let new else { return -1 }
        let (left, right) = (old.key.dropFirst(dropped.left), new.key.dropFirst(dropped.right))
        return left.lexicographicallyPrecedes(right) ? -1 : left.elementsEqual(right) ? 0 : 1
    }
}
