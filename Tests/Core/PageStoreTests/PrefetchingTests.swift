import Testing

@testable import PageStore

@Suite struct PrefetchingTests {
    @Test func nearbyNodesAreReadTogether() {
        let nodes: [Range<PageID>] = [14..<16, 10..<14, 11..<12, 20..<21, 100..<102]
        #expect(PageSource.runs(covering: nodes, gap: 4) == [10..<21, 100..<102])
        #expect(PageSource.runs(covering: nodes, gap: 0) == [10..<16, 20..<21, 100..<102])
        #expect(PageSource.runs(covering: [], gap: 4).isEmpty)
    }

    @Test func lengthsFollowTheReuseOfPages() {
        let lengths = NodeLengths()
        #expect(lengths.length(of: 60) == nil)
        lengths.begin(continued: PageBitmap())
        lengths.record([PageRun(id: 60, count: 70)])
        #expect(lengths.length(of: 60) == 70 && lengths.length(of: 1000) == 1)
        lengths.record([PageRun(id: 60, count: 1), PageRun(id: 61, count: 4)])
        #expect(lengths.length(of: 60) == 1 && lengths.length(of: 61) == 4)
    }
}
