import Configuration
import Records
import Testing

@Suite struct ReleaseTests {
    /// The configuration cannot import the list.
    @Test func theFlagOffersExactlyTheKnownReleases() {
        #expect(Set(CompatibilityVersion.allCases.map(\.etcdVersion)) == Set(ClusterVersion.releases.map(\.description)))
    }
}
