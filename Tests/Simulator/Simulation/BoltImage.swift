/// Lays the nodes of a valid page file out as bbolt does, without checksums. Damage then reaches the code behind them.
public struct BoltImage {
    public private(set) var bytes: [UInt8]
    private let pageSize: Int

    public init(_ image: [UInt8]) {
        bytes = image
        pageSize = image[24..<28].reversed().reduce(0) { $0 << 8 | Int($1) }
        let newest = [16, pageSize + 16].max { number(at: $0 + 48, 8) < number(at: $1 + 48, 8) } ?? 16
        rewrite(page: number(at: newest + 16, 8))
        for meta in [16, pageSize + 16] { bytes.replaceSubrange(meta + 64..<meta + 72, with: repeatElement(0, count: 8)) }
    }

    private func number(at offset: Int, _ size: Int) -> Int {
        bytes[offset..<offset + size].reversed().reduce(0) { $0 << 8 | Int($1) }
    }

    private mutating func rewrite(page: Int) {
        let start = page * pageSize
        let length = (number(at: start + 12, 4) + 1) * pageSize
        let node = node(at: start)
        bytes.replaceSubrange(start..<start + length, with: node + repeatElement(0, count: length - node.count))
    }

    private mutating func node(at start: Int) -> [UInt8] {
        let isLeaf = bytes[start + 8] == 2
        let count = number(at: start + 10, 2)
        var node = Array(bytes[start..<start + 16 + 16 * count])
        func store(_ value: Int, at offset: Int) {
            for byte in 0..<4 { node[offset + byte] = UInt8(truncatingIfNeeded: value >> (8 * byte)) }
        }
        for element in stride(from: 16, through: 16 * count, by: 16) {
            let position = element + (isLeaf ? 4 : 0)
            let key = start + element + number(at: start + position, 4)
            let value = key + number(at: start + position + 4, 4)
            store(node.count - element, at: position)
            node += bytes[key..<value]
            guard isLeaf else {
                rewrite(page: number(at: start + element + 8, 8))
                continue
            }
            let isBucket = bytes[start + element] == 1
            let content = isBucket ? bucket(at: value) : Array(bytes[value..<value + number(at: start + element + 12, 4)])
            store(content.count, at: element + 12)
            node += content
        }
        return node
    }

    private mutating func bucket(at header: Int) -> [UInt8] {
        let root = number(at: header, 8)
        if root != 0 { rewrite(page: root) }
        return Array(bytes[header..<header + 16]) + (root == 0 ? node(at: header + 16) : [])
    }
}
