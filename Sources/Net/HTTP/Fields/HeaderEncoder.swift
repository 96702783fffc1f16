import Bytes

/// Writes the header blocks for one peer (HPACK, RFC 7541).
///
/// A field is spelt out once, and from then on it is one byte that names its place in the table. Calls repeat nearly all their fields, so
/// Huffman's code would spare a few bytes for each connection.
struct HeaderEncoder: ~Copyable {
    private var table = HeaderTable()
    private var owesTableSize = false

    /// A table that has shrunk does not grow again. So one number tells the peer all that has happened to it (section 4.2).
    mutating func peerAllows(tableSize: Int) {
        guard tableSize < table.limit else { return }
        table.setLimit(tableSize)
        owesTableSize = true
    }

    mutating func encode(_ fields: some FieldList, into block: inout ByteWriter) {
        if exchange(&owesTableSize, with: false) { block.append(number: table.limit, prefix: 0x1f, pattern: 0x20) }
        fields.forEach { name, value in
            if let number = table.number(of: name, value) { return block.append(number: number, prefix: 0x7f, pattern: 0x80) }
            let isSecret = name.matches("token") || name.matches("authorization")
            let entersTable = !isSecret && isWorthKeeping(name, value)
            // A secret enters no table, here or further on: one client of a proxy could guess another's by the length of blocks (section 7.1).
            block.append(entersTable ? 0x40 as UInt8 : isSecret ? 0x10 : 0)
            block.append(text: name)
            block.append(text: value)
            if entersTable { table.insert(name, value, FieldKind(name: name)) }
        }
    }

    /// Not what differs each time, or would push much else out.
    private func isWorthKeeping(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        !(name.matches("grpc-timeout") || name.matches("content-length") || name.matches("quorate-client"))
            && HeaderBlock.size(name, value) <= table.limit / 2
    }
}

extension ByteWriter {
    /// Section 5.1. What the prefix has no room for is written as protobuf writes numbers.
    @inline(__always)
    fileprivate mutating func append(number: Int, prefix: UInt8, pattern: UInt8) {
        guard number >= Int(prefix) else { return append(pattern | UInt8(number)) }
        append(pattern | prefix)
        varint(UInt64(number - Int(prefix)))
    }

    fileprivate mutating func append(text: UnsafeRawBufferPointer) {
        append(number: text.count, prefix: 0x7f, pattern: 0)
        append(text)
    }
}
