import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient

/// The keys that `--prefix` and `--exact-key` select.
struct KeySelection {
    struct Selector: Equatable, CustomStringConvertible {
        let bytes: [UInt8]
        let isPrefix: Bool

        func contains(_ key: [UInt8]) -> Bool { isPrefix ? key.starts(with: bytes) : key == bytes }

        var description: String { (isPrefix ? "--prefix " : "--exact-key ") + GoText.quoted(bytes) }
    }

    /// As they were given.
    let selectors: [Selector]

    init(prefixes: [[UInt8]], keys: [[UInt8]]) throws(CommandFailure) {
        selectors = prefixes.map { Selector(bytes: $0, isPrefix: true) } + keys.map { Selector(bytes: $0, isPrefix: false) }
        guard !selectors.isEmpty else {
            throw .usage("--prefix is required, or else --exact-key or --kubernetes-namespace: it selects the keys to restore")
        }
        // An unset variable must not select everything.
        if let empty = selectors.first(where: \.bytes.isEmpty) { throw .usage("\(empty): must not be empty") }
    }

    func contains(_ key: [UInt8]) -> Bool { selectors.contains { $0.contains(key) } }

    /// In the order of their keys, without those that another one covers.
    var disjoint: [Selector] {
        let sorted = selectors.sorted {
            $0.bytes == $1.bytes ? $0.isPrefix && !$1.isPrefix : $0.bytes.lexicographicallyPrecedes($1.bytes)
        }
        return sorted.reduce(into: []) { kept, next in if kept.last?.contains(next.bytes) != true { kept.append(next) } }
    }

    func keys(of client: ClusterClient) -> some KeySource {
        Concatenation(
            rest: disjoint.map { $0.isPrefix ? ClusterKeys(client, prefix: $0.bytes) : ClusterKeys(client, key: $0.bytes) }[...])
    }

    private struct Concatenation: KeySource {
        var rest: ArraySlice<ClusterKeys>

        mutating func next() throws(CommandFailure) -> KeyValue? {
            while !rest.isEmpty {
                if let pair = try rest[rest.startIndex].next() { return pair }
                rest.removeFirst()
            }
            return nil
        }
    }
}
