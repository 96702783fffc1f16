import Testing

@testable import PageStore

@Suite struct PrefetchingTests {
    @Test func nearbyLeavesAreReadTogether() {
        #expect(PageSource.runs(covering: [14, 10, 24, 100], limit: 1000) == [10..<26, 100..<102])
    }

    @Test func nothingIsReadPastTheLastPage() {
        #expect(PageSource.runs(covering: [48, 49], limit: 50) == [48..<50])
        #expect(PageSource.runs(covering: [], limit: 50).isEmpty)
    }
}
