import Bytes

/// The frame in which kube-apiserver stores its objects: `k8s` and a zero, then `runtime.Unknown` with the object within.
public struct KubernetesObject {
    /// Version, kind and some of the metadata.
    public let json: JSON
    /// The object itself.
    public let fields: ProtobufFields
    private let encoded: [UInt8]

    private static let texts: [(number: Int, name: String)] = [(1, "name"), (2, "generateName"), (3, "namespace"), (5, "uid")]
    private static let maps: [(number: Int, name: String)] = [(11, "labels"), (12, "annotations")]

    /// ``json``, followed by all other fields under their numbers.
    public var document: JSON {
        var decoder: SchemalessDecoder = SchemalessDecoder()
        var shown: [JSON.Field] = json.object ?? []
        let named: Set<Int> = Set((Self.texts + Self.maps).map(\.number))
        if let index = shown.firstIndex(where: { $0.name == "metadata" }), let known = shown[index].value.object {
            shown[index].value = .object(known + decoder.fields(of: fields.bytes[1]?.first ?? [], except: named))
        }
        return .object(shown + decoder.fields(of: encoded, except: [1]))
    }

    public init?(_ bytes: [UInt8]) {
        guard bytes.starts(with: Array("k8s\0".utf8)) else { return nil }
        do {
            let frame = try ProtobufFields(Array(bytes[4...]))
            let type = try ProtobufFields(frame.bytes[1]?.first ?? [])
            encoded = frame.bytes[2]?.first ?? []
            fields = try ProtobufFields(encoded)
            let metadata = try ProtobufFields(fields.bytes[1]?.first ?? [])
            var shown: [JSON.Field] = []
            for (number, name) in Self.texts {
                if let value = metadata.text(number) { shown.append(.init(name, .string(value))) }
            }
            for (number, name) in Self.maps {
                guard let entries = metadata.bytes[number] else { continue }
                let pairs = try entries.map(ProtobufFields.init).map { JSON.Field($0.text(1) ?? "", .string($0.text(2) ?? "")) }
                shown.append(.init(name, .object(pairs)))
            }
            json = .object([
                .init("apiVersion", .string(type.text(1) ?? "")), .init("kind", .string(type.text(2) ?? "")),
                .init("metadata", .object(shown)),
            ])
        } catch { return nil }
    }
}

/// A protobuf message without its schema, by field number. A nested message that is malformed counts as missing.
public struct ProtobufFields {
    fileprivate var bytes: [Int: [[UInt8]]] = [:]
    private var numbers: [Int: UInt64] = [:]

    init(_ message: [UInt8]) throws(DecodeError) {
        try message.withBytes { (message) throws(DecodeError) in
            var reader = ByteReader(message)
            while let tag = try reader.nextTag() {
                switch tag.wire {
                case .lengthDelimited: bytes[tag.field, default: []].append(try reader.bytes(tag))
                case .varint: numbers[tag.field] = try reader.uint64(tag)
                default: try reader.skip(tag)
                }
            }
        }
    }

    public func number(_ field: Int) -> UInt64? { numbers[field] }

    /// Without empty ones, which Kubernetes writes for fields that are not set.
    public func texts(_ field: Int) -> [String] {
        (bytes[field] ?? []).filter { !$0.isEmpty }.map { String(decoding: $0, as: UTF8.self) }
    }

    public func text(_ field: Int) -> String? { texts(field).first }
    public func messages(_ field: Int) -> [ProtobufFields] { (bytes[field] ?? []).compactMap { try? ProtobufFields($0) } }
    public func message(_ field: Int) -> ProtobufFields? { messages(field).first }
}
