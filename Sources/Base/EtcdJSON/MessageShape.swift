import Bytes
import EtcdAPI

/// A message's fields as the gateway looks them up: by their names in JSON, and by their numbers. One per event loop.
public final class MessageShape {
    final class Field {
        let description: MessageSchema.Field
        /// As in etcd's description.
        let name: [UInt8]
        /// The same without underscores, which clients may write too: "rangeEnd".
        let camelName: [UInt8]
        /// Of the message in it.
        fileprivate(set) var shape: MessageShape?

        init(_ description: MessageSchema.Field) {
            self.description = description
            name = Array(description.name.utf8)
            camelName = Field.camel(description.name)
        }

        private static func camel(_ name: String) -> [UInt8] {
            var letters: [UInt8] = []
            var beginsWord = false
            for letter in name.utf8 {
                if letter == UInt8(ascii: "_") {
                    beginsWord = true
                } else {
                    let isSmall = (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(letter)
                    letters.append(beginsWord && isSmall ? letter - 32 : letter)
                    beginsWord = false
                }
            }
            return letters
        }
    }

    let fields: [Field]

    /// Transactions hold transactions: a message within one of its own kind has that one's shape, so no request makes more of them. Such shapes
    /// refer to each other, and stay for as long as the process.
    init(_ schema: MessageSchema, within outer: [MessageShape] = []) {
        fields = schema.fields.map(Field.init)
        let outer = outer + [self]
        for field in fields {
            guard case .message(let describe) = field.description.kind else { continue }
            let inner = describe()
            field.shape = outer.first { $0.hasFields(of: inner) } ?? MessageShape(inner, within: outer)
        }
    }

    private func hasFields(of schema: MessageSchema) -> Bool {
        fields.elementsEqual(schema.fields) { $0.description.number == $1.number && $0.description.name == $1.name }
    }

    /// Whether every name in a JSON message is that of a field. The text must have passed ``JSONReader``, which limits its depth.
    public func hasAllFields(in text: UnsafeRawBufferPointer) -> Bool {
        var scanner: JSONScanner = JSONScanner(text)
        return (try? requireFields(&scanner)) != nil
    }

    private func requireFields(_ scanner: inout JSONScanner) throws(JSONError) {
        if scanner.peek() == UInt8(ascii: "[") { return try scanner.elements(requireFields) }
        guard scanner.peek() == UInt8(ascii: "{") else { return try scanner.skipValue(depth: 0) }
        try scanner.members { (name, scanner) throws(JSONError) in
            guard let field = field(named: name) else { throw scanner.error("unknown field") }
            if let shape = field.shape { try shape.requireFields(&scanner) } else { try scanner.skipValue(depth: 0) }
        }
    }

    func field(named name: [UInt8]) -> Field? { fields.first { $0.name == name || $0.camelName == name } }
    func field(_ number: Int) -> Field? { fields.first { $0.description.number == number } }
}
