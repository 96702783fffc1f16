import Testing

@testable import Configuration

struct RunningSettingsTests {
    private func member(_ flags: String...) throws -> MemberConfiguration { try #require(try .read(flags, environment: [:])) }

    @Test func aReloadAppliesExactlyTheReloadableSettings() throws {
        let running = RunningSettings(try member())
        let fresh = try member(
            "--log-level=debug", "--audit-log=/a", "--audit-log-prefixes=/b,/a", "--audit-log-max-backups=1",
            "--audit-log-max-megabytes=1",
            "--limits={prefixes: {/a: {keys: 5}}}", "--experimental-corrupt-check-time=1h")
        #expect(running.pending(in: fresh).reload == SettingsTable().settings.filter { $0.traits.timing == .reload }.map(\.name))
        #expect(running.reload(from: fresh) == ["corrupt-check-time"])
        #expect(running.current.limits == fresh.limits && running.current.audit == fresh.audit)
        #expect(running.pending(in: fresh).warnings == ["WARNING: not in effect until a restart: corrupt-check-time"])
        #expect(try running.reload(from: member()).isEmpty && running.current == member())
    }

    @Test func whatNoRestartWouldApplyIsNotPending() throws {
        let fresh = try member(
            "--initial-cluster-state=existing", "--initial-cluster-token=x", "--enable-pprof", "--quota-backend-bytes=2147483648",
            "--certificate-lifetime=2160h")
        #expect(try RunningSettings(member()).pending(in: fresh).warnings.isEmpty)
    }

    @Test func backupsCarryOnlyTheSettingsOfTheCluster() throws {
        let all = try member(
            "--quota-backend-bytes=5", "--auto-replace=false", "--wal-dir=/w", "--unsafe-no-fsync", "--discovery-password=x",
            "--name=a")
        #expect(all.clusterSettings == ["quota-backend-bytes": "5", "auto-replace": "false"])
    }
}
