import Bytes
import EtcdAPI
import Host
import StoreTestKit
import Testing

@testable import MVCC

@Suite struct RangeCostTests {
    private let data: TestStore

    init() throws {
        data = try TestStore()
        for number in 0..<600 { data.write(.put("k\(1000 + number * 7 % 600)", "same start \(number % 50)")) }
        try data.commit()
        data.disk.setCached { _ in false }
    }

    /// nil if it needs the disk.
    private func fromMemory(_ request: RangeRequest, _ view: ReadView) throws -> RangeResponse? {
        var reader = try view.reader()
        var writer = ByteWriter(capacity: 64)
        let isWritten = try reader.ifCached { reader throws(StoreError) in
            try RangeQuery(request).encode(
                header: ResponseHeader(clusterId: 1), from: &reader, current: view.currentRevision, into: &writer)
        }
        return isWritten == nil ? nil : try RangeResponse(decoding: writer.array())
    }

    @Test(arguments: [RangeRequest.SortTarget.key, .version, .create, .mod], [RangeRequest.SortOrder.none, .ascend, .descend])
    func keysNeedNoValues(target: RangeRequest.SortTarget, order: RangeRequest.SortOrder) throws {
        let request = RangeRequest(key: [0], rangeEnd: [0], limit: 20, sortOrder: order, sortTarget: target, keysOnly: true)
        #expect(try fromMemory(request, data.view) == data.answer(request))
    }

    @Test func aLeaseComesFromTheTableUnlessItHasChangedSinceTheView() throws {
        let request = RangeRequest(key: Array("a".utf8), keysOnly: true)
        data.write(.put("a", "1", lease: 5))
        data.store.keyLeases.attach("a", to: 5, at: data.revision)
        try data.commit()
        let view = data.view
        #expect(try fromMemory(request, view)?.kvs.map(\.lease) == [5])
        data.store.keyLeases.attach("a", to: 6, at: data.revision + 1)
        #expect(try view.range(request).kvs.map(\.lease) == [5])
        data.store.keyLeases.detach("a")
        #expect(try view.range(request).kvs.map(\.lease) == [5])
    }

    @Test(arguments: [RangeRequest.SortTarget.key, .create, .value], [false, true])
    func aColdRangeYieldsAfterEachBatch(target: RangeRequest.SortTarget, keysOnly: Bool) throws {
        let request = RangeRequest(
            key: [0], rangeEnd: [0], revision: data.revision, sortOrder: .ascend, sortTarget: target, keysOnly: keysOnly)
        data.write(.delete("k", end: "l"))
        let deferred = try RangeQuery(request).deferred(header: ResponseHeader(clusterId: 1), view: data.view)
        var (response, steps) = (try StreamedResponse(deferred), 1)
        while try response.measure() == nil { steps += 1 }
        // No page stays cached here, and yet each batch is read only once.
        #expect(steps > (target == .key ? 600 : 1200) / PageFetch.valueLimit && steps < 12)
        #expect(try RangeResponse(decoding: deferred.encoded()) == data.answer(request))
    }

    @Test func streamedRangesAgreeWithTheModel() throws {
        var random = SeededRandom(seed: 1)
        data.writeRandomly(100, &random)
        for _ in 0..<60 {
            let request = drawRange(data, &random)
            let encoded = try RangeQuery(request).deferred(header: ResponseHeader(clusterId: 1), view: data.view).encoded()
            #expect(try RangeResponse(decoding: encoded) == data.answer(request), "\(request)")
        }
    }

    @Test func theCountOfRowBytesMatchesThatAfterARestart() throws {
        let full = data.store.rowBytes
        data.write(.delete("k", end: "k15"))
        try data.compact(at: data.revision)
        try data.finishCompaction()
        let counted = data.store.rowBytes
        _ = try data.reopen()
        #expect(counted < full && counted == data.store.rowBytes)
    }
}
