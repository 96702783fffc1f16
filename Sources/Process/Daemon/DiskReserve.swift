import Bytes
import Configuration
import Glibc
import LinuxHost

/// The free space that a member's WAL and database may still grow into, and that backups and logs must therefore leave alone.
public struct DiskReserve: Sendable {
    public struct Volume: Sendable {
        public let path: String
        public let device: dev_t
        public let free: Int64
        /// Permanent files must leave this much.
        public fileprivate(set) var needed: Int64

        /// Logs and temporary files must leave this much.
        public var minimum: Int64 { min(needed, 4 * DiskReserve.segment) }
    }

    private static let segment: Int64 = 64_000_000
    /// Old segments are removed at a Raft snapshot. Until the next, five may be written, and one more allocated in advance.
    private static let newSegments: Int64 = 6

    /// The data directory's, and then the WAL's if that is another. Empty if the member has no directory here.
    public private(set) var volumes: [Volume] = []

    /// May block on a slow file system.
    public init(_ member: MemberConfiguration?) {
        guard let member, let data = Self.fileSystem(member.dataDirectory) else { return }
        let size: Int64 = Self.size(of: member.dataDirectory + "/member/snap/db")
        let growth: Int64 = Self.databaseGrowth(size: size, quota: member.effectiveQuotaBytes, capacity: data.capacity)
        volumes = [Volume(path: member.dataDirectory, device: data.device, free: data.free, needed: growth)]
        let path: String = member.effectiveWALDirectory
        let written: Int64 = ((try? LinuxDisk().list(path)) ?? []).filter { !$0.hasSuffix(".broken") }.reduce(0) {
            $0 + Self.size(of: path + "/" + $1)
        }
        let logGrowth: Int64 = Self.logGrowth(size: written, keptSegments: member.maxWALFiles)
        if let wal = Self.fileSystem(path), wal.device != data.device {
            volumes.append(Volume(path: path, device: wal.device, free: wal.free, needed: logGrowth))
        } else {
            volumes[0].needed += logGrowth
        }
    }

    /// A quota may be far beyond the disk, so it counts only up to a quarter of the disk, or up to twice the database.
    static func databaseGrowth(size: Int64, quota: Int64?, capacity: Int64) -> Int64 {
        max(0, min((quota ?? .max) - size, max(size, capacity / 4)))
    }

    /// With `--max-wals 0` the log has no bound, and counts as with the default.
    static func logGrowth(size: Int64, keptSegments: UInt64) -> Int64 {
        let kept: Int64 = keptSegments == 0 ? 5 : Int64(min(max(keptSegments, 2), 1 << 20))
        return max(segment, (kept + newSegments) * segment - size)
    }

    /// nil if the path is on another file system than the member.
    public func volume(of path: String) -> Volume? {
        Self.fileSystem(path).flatMap { place in volumes.first { $0.device == place.device } }
    }

    /// Why these files cannot be written at `path`; nil if they leave the member enough.
    public func obstacle(at path: String, permanent: Int64 = 0, temporary: Int64 = 0) -> String? {
        guard let volume = volume(of: path) else { return nil }
        let isTooMuch: Bool = permanent > 0 && volume.free - volume.needed < permanent
        guard isTooMuch || volume.free - volume.minimum - permanent < temporary else { return nil }
        return "\(ByteSize.binary(volume.free)) is free, this takes up to \(ByteSize.binary(permanent + temporary)), and "
            + "\(ByteSize.binary(isTooMuch ? volume.needed : volume.minimum)) is reserved for the member on the same disk"
    }

    private static func size(of path: String) -> Int64 {
        var status: stat = stat()
        return stat(path, &status) == 0 ? Int64(status.st_blocks) * 512 : 0
    }

    private static func fileSystem(_ path: String) -> (device: dev_t, free: Int64, capacity: Int64)? {
        var (status, space): (stat, statvfs) = (stat(), statvfs())
        // Some network and FUSE file systems report no size at all.
        guard stat(path, &status) == 0, statvfs(path, &space) == 0, space.f_blocks > 0 else { return nil }
        func bytes(_ blocks: fsblkcnt_t) -> Int64 { Int64(min(Double(blocks) * Double(space.f_frsize), 0x1p60)) }
        return (status.st_dev, bytes(space.f_bavail), bytes(space.f_blocks))
    }
}
