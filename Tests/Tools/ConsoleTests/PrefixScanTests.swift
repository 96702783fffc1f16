import Ctl
import EtcdAPI
import Testing

@testable import Console

@Suite struct PrefixScanTests {
    /// The index of the first key that is not less than `key`.
    private func index(of key: [UInt8], in keys: [[UInt8]]) -> Int {
        var (low, high) = (0, keys.count)
        while low < high {
            let middle = (low + high) / 2
            if keys[middle].lexicographicallyPrecedes(key) { low = middle + 1 } else { high = middle }
        }
        return low
    }

    /// Lists one level as the console does. `counted` is the number of keys that etcd would have visited.
    /// - Parameter weight: the number of keys that each key counts as.
    private func level(_ keys: [[UInt8]], below prefix: [UInt8], weight: Int, limit: Int, readable: [ReadableRange]? = nil) -> (
        paths: [[UInt8]], counted: Int
    ) {
        var (scan, walk) = (PrefixScan(prefix: prefix, readable: readable), KeyWalk(below: prefix, depth: 1))
        var (paths, counted) = ([[UInt8]](), 0)
        while let (start, end) = scan.range {
            let inRange = keys[index(of: start, in: keys)..<(end == [0] ? keys.count : index(of: end, in: keys))]
            let isPermitted: Bool? = readable?.contains {
                !start.lexicographicallyPrecedes($0.key) && ($0.end == end || (end != [0] && $0.ends(after: end)))
            }
            #expect(isPermitted != false)
            counted += inRange.count * weight
            paths += walk.take(Array(inRange.prefix(limit)), hasMore: true).map(\.path)
            scan.advance(count: Int64(inRange.count * weight), hasMore: inRange.count > limit, next: walk.next)
        }
        return (paths, counted)
    }

    @Test(arguments: [[], [0x2f], [0x30], [0xff], [0xff, 0xff], [0]] as [[UInt8]])
    func narrowRangesMissAndRepeatNothing(prefix: [UInt8]) {
        let alphabet: [UInt8] = [0, 0x2f, 0x30, 0xff]
        var all: [[UInt8]] = [[]]
        for _ in 0..<4 { all = [[]] + alphabet.flatMap { byte in all.map { [byte] + $0 } } }
        for stride in [1, 3, 7] {
            let keys = all.enumerated().filter { $0.offset % stride == 0 && !$0.element.isEmpty }.map(\.element)
            var whole = KeyWalk(below: prefix, depth: 1)
            let expected = whole.take(keys.filter { $0.starts(with: prefix) }, hasMore: false).map(\.path)
            for weight in [1, 5_000, 100_000] { #expect(level(keys, below: prefix, weight: weight, limit: 2).paths == expected) }
        }
    }

    @Test(arguments: ["", "/", "/a", "/a/", "/b/", "/c/", "z"]) func onlyReadableRangesAreRead(prefix: String) {
        let grants: [(Permission.Kind, String, String)] = [
            (.read, "/a/1", ""), (.readwrite, "/a/3", "/b/3"), (.read, "/b/1", "/b/2"), (.write, "/c/", "/c0"),
            (.read, "/d", "/a"),
            (.read, "y", "\0"),
        ]
        let readable: [ReadableRange] = grants.compactMap {
            ReadableRange(Permission(permType: $0, key: Array($1.utf8), rangeEnd: Array($2.utf8)))
        }
        let permitted: [[UInt8]] = ["/a/1", "/a/3", "/ab", "/b/1", "/b/2", "y", "z/1"].map { Array($0.utf8) }
        let others: [[UInt8]] = ["/a/0", "/a/10", "/b/3", "/c/1", "/d", "x"].map { Array($0.utf8) }
        let keys: [[UInt8]] = (permitted + others).sorted { $0.lexicographicallyPrecedes($1) }
        var whole: KeyWalk = KeyWalk(below: Array(prefix.utf8), depth: 1)
        let expected: [[UInt8]] = whole.take(permitted.filter { $0.starts(with: prefix.utf8) }, hasMore: false).map(\.path)
        for weight in [1, 100_000] {
            #expect(level(keys, below: Array(prefix.utf8), weight: weight, limit: 1, readable: readable).paths == expected)
        }
    }

    @Test func largeDirectoriesAreNotCountedOncePerSibling() {
        let keys = (1_000..<1_300).flatMap { [Array("/pods/ns-\($0)/a".utf8), Array("/pods/ns-\($0)/b".utf8)] }
        let result = level(keys, below: Array("/pods/".utf8), weight: 1_500, limit: 1)
        #expect(result.paths.count == 300)
        // Ranges to the end of the prefix would count every key 150 times on average.
        #expect(result.counted < 25 * keys.count * 1_500)
    }

    @Test func aCursorOutsideThePrefixReadsNothingElse() {
        #expect(PrefixScan(prefix: [5], start: [6]).range == nil)
        #expect(PrefixScan(prefix: [5], start: [4]).cursor == [5])
    }
}
