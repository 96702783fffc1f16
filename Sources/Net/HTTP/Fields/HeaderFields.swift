/// One header field for the paths that are not hot. Names are lower case.
public struct HTTPField: Equatable, Sendable {
    public static let plainText: [HTTPField] = [
        HTTPField("content-type", "text/plain; charset=utf-8"), HTTPField("x-content-type-options", "nosniff"),
    ]

    public var name: String
    public var value: String
    public init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

/// A field in memory of its own, which its owner frees: the name, and right behind it the value.
struct StoredField {
    private let bytes: UnsafeMutableRawPointer
    private let nameLength: Int32
    private let valueLength: Int32
    let kind: FieldKind

    /// Of fields that fit into a ``HeaderTable``, or are this program's own.
    init(copying name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ kind: FieldKind) {
        bytes = .allocate(byteCount: name.count + value.count, alignment: 1)
        (nameLength, valueLength, self.kind) = (Int32(name.count), Int32(value.count), kind)
        UnsafeMutableRawBufferPointer(start: bytes, count: name.count).copyMemory(from: name)
        UnsafeMutableRawBufferPointer(start: bytes + name.count, count: value.count).copyMemory(from: value)
    }

    func free() { bytes.deallocate() }

    var name: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: bytes, count: Int(nameLength)) }
    var value: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: bytes + Int(nameLength), count: Int(valueLength)) }

    func equals(_ otherName: UnsafeRawBufferPointer, _ otherValue: UnsafeRawBufferPointer) -> Bool {
        nameLength == otherName.count && valueLength == otherValue.count && value.matches(otherValue) && name.matches(otherName)
    }
}

/// Header fields that never change: sending them allocates nothing, and counts no references that threads share.
///
/// Make one per `static let`: the memory lives as long as the process.
public struct HeaderTemplate: @unchecked Sendable {
    // Sendable: the fields are written here once, before the value can be shared, and never freed.
    let fields: UnsafeBufferPointer<StoredField>

    public init(_ pairs: [(name: StaticString, value: StaticString)]) {
        let stored = UnsafeMutableBufferPointer<StoredField>.allocate(capacity: pairs.count)
        _ = stored.initialize(
            fromContentsOf: pairs.map { pair in
                let (name, value) = (UnsafeRawBufferPointer(pair.name), UnsafeRawBufferPointer(pair.value))
                return StoredField(copying: name, value, FieldKind(name: name).with(value))
            })
        fields = UnsafeBufferPointer(stored)
    }
}

/// Header fields that can be sent.
protocol FieldList {
    /// Size as RFC 9113, section 6.5.2 counts it.
    var listSize: Int { get }
    func forEach(_ body: (_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Void)
}

extension HeaderTemplate: FieldList {
    var listSize: Int { fields.reduce(0) { $0 + HeaderBlock.size($1.name, $1.value) } }

    func forEach(_ body: (_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Void) {
        for field in fields { body(field.name, field.value) }
    }
}
