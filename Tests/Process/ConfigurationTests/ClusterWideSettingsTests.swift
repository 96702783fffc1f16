import Testing

@testable import Configuration

struct ClusterWideSettingsTests {
    @Test func unsafeAndHostSettingsAreNeverCopied() {
        let names: [String] = ["force-new-cluster", "unsafe-no-fsync", "strict-reconfig-check", "wal-dir", "name", "proxy", "x"]
        #expect(names.allSatisfy { MemberConfiguration.clusterWideKey($0) == nil })
        #expect(MemberConfiguration.firstClusterWideNames.allSatisfy { MemberConfiguration.clusterWideKey($0) == [$0] })
    }

    /// A setting that names a path or an address cannot be copied as it is.
    @Test func everyCopiedSettingFitsTheGeneratedFile() {
        let keys: [[String]] = SettingsTable().settings.compactMap { MemberConfiguration.clusterWideKey($0.name) }
        #expect(Set(keys.map { $0.dropLast().joined() }) == ["", "client-transport-security", "peer-transport-security"])
        let paths: [String] = keys.compactMap(\.last).filter { key in ["-file", "-dir", "-urls"].contains(where: key.hasSuffix) }
        #expect(paths == ["client-crl-file", "peer-crl-file"])
    }
}
