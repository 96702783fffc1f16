import Bytes
import EtcdAPI

extension MessageSchema {
    /// An encoded message with every field set, and one alternative of a oneof.
    func sample(depth: Int = 3) -> [UInt8] {
        var writer = ByteWriter()
        let choices = fields.filter(\.isChoice).map(\.number)
        for field in fields where !field.isChoice || field.number == choices[depth % choices.count] {
            switch field.kind {
            case .bool, .int64, .uint64, .uint32, .enumeration: writer.field(field.number, 1 as UInt64)
            case .bytes, .text: writer.field(field.number, Array("text".utf8))
            case .message(let schema):
                if depth > 0 { writer.message(field.number) { $0.append(schema().sample(depth: depth - 1)) } }
            }
        }
        return writer.array()
    }
}
