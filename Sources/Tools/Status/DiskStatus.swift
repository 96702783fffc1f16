import Bytes
import Configuration
import Daemon
import Glibc
import LinuxHost
import MemberControl
import Records

/// What `quorate status` says about a member's disk.
enum DiskStatus {
    private static let mostListed: Int = 10

    /// Warns while a backup still fits, and while a quarter of the reserve is left on top of it. The member's own figures are up to
    /// 5 s old, so they stand in only where its directory cannot be read.
    static func warnings(_ summary: MemberSummary, _ member: MemberConfiguration?) -> [String] {
        let isReadable: Bool =
            member.map { $0.dataDirectory.hasPrefix("/") && access($0.effectiveWALDirectory, R_OK) == 0 } ?? false
        let volumes: [(name: String, free: Double, needed: Double)] =
            isReadable
            ? zip(["data", "wal"], DiskReserve(member).volumes).map { ($0, Double($1.free), Double($1.needed)) }
            : summary.volumes.map { ($0.name, Double($0.free), Double($0.needed)) }
        let size: Double = Double(summary.fileBytes)
        func text(_ bytes: Double) -> String { ByteSize.binary(Int64(exactly: bytes.rounded()) ?? 0) }
        return volumes.filter { $0.free < $0.needed + max($0.needed / 4, $0.name == "data" ? 2 * size : 0) }.map {
            "WARNING: the \($0.name == "data" ? "data" : "WAL") disk has only \(text($0.free)) free, "
                + "and the member may need \(text($0.needed)) of it"
        }
    }

    /// What repairs, restores and `leave` have kept. The largest first.
    static func setAside(by member: MemberConfiguration) -> [String] {
        let disk: LinuxDisk = LinuxDisk()
        let kept: [String] = OldData.paths(
            of: DataDirectory(member.dataDirectory, walPath: member.effectiveWALDirectory), on: disk)
        let sized: [(path: String, bytes: Int64)] = kept.map { ($0, disk.allocatedBytes(under: $0)) }.sorted {
            ($1.1, $0.0) < ($0.1, $1.0)
        }
        guard !sized.isEmpty else { return [] }
        let listed: [String] = sized.prefix(mostListed).map { "\($0.path) (\(ByteSize.binary($0.bytes)))" }
        return [
            "old data set aside: " + listed.joined(separator: " ")
                + (sized.count > mostListed ? " and \(sized.count - mostListed) more" : "")
        ]
    }
}
