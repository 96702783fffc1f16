import Bytes

/// A version in etcd's three-part form. A cluster's version always has patch 0.
public struct ClusterVersion: Comparable, Hashable, Sendable, CustomStringConvertible {
    public var major: Int
    public var minor: Int
    public var patch: Int

    public init(_ major: Int, _ minor: Int, _ patch: Int = 0) {
        self.major = major
        self.minor = minor
        self.patch = patch
    }

    /// Reads `3.5.0`: three decimal numbers and nothing else.
    public init(parsing text: String) throws(DecodeError) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false).map { part in
            part.utf8.allSatisfy { $0 >= 0x30 && $0 <= 0x39 } ? Int(part) : nil
        }
        guard parts.count == 3, let major = parts[0], let minor = parts[1], let patch = parts[2] else {
            throw .invalid("version \"\(text)\"")
        }
        self.init(major, minor, patch)
    }

    public var description: String { "\(major).\(minor).\(patch)" }

    /// The lowest release whose members Quorate works with.
    public static let lowest = ClusterVersion(3, 4)

    /// The releases that a member can behave as, as it reports them. It knows the data of no later one.
    public static let releases: [ClusterVersion] = [ClusterVersion(3, 5, 30), ClusterVersion(3, 6, 14), newest]
    public static let newest: ClusterVersion = ClusterVersion(3, 7, 1)

    /// The release that a member behaves as in a cluster of this version; nil for an unknown one. Members of 3.5 work in clusters of 3.4.
    public var release: ClusterVersion? { Self.releases.first { $0 >= ClusterVersion(major, minor) } }

    /// nil unless this is a later release than ``newest``.
    /// - Parameter subject: what has this version.
    public func refusalAsUnknown(_ subject: String) -> String? {
        release == nil ? "\(subject) is at version \(line), but the maximum supported is \(Self.newest.line)" : nil
    }

    /// Why members of these two releases do not fit into one cluster, nil where they do: releases two apart do not read each other's
    /// entries.
    public func misfit(with other: ClusterVersion) -> String? {
        for release in [self, other] where release < ClusterVersion.lowest {
            return "a member runs etcd \(release.line), but the minimum supported is \(ClusterVersion.lowest.line)"
        }
        guard major == other.major, abs(minor - other.minor) <= 1 else {
            return "versions \(other.line) and \(line) cannot be mixed in one cluster"
        }
        return nil
    }

    /// Why a member of this release cannot open a directory; nil if it can.
    ///
    /// As etcd's `MustDetectDowngrade`, and its rule that a cluster rises by one release at a time. A directory of 3.4
    /// may go on as any release where the cluster was stopped as a whole; members that are there are asked what they run.
    public func refusal(of clusterVersion: ClusterVersion?, _ downgrade: DowngradeRecord?) -> String? {
        guard let version = clusterVersion, version >= ClusterVersion(3, 5) else { return nil }
        let own = ClusterVersion(major, minor)
        if version > own {
            if let target = downgrade, target.isEnabled, target.targetVersion == own.description { return nil }
            return "the cluster version is \(version), but this member behaves as \(own)"
        }
        return own.misfit(with: version).map { _ in
            "the cluster version is \(version), but this member behaves as \(own): upgrade one release at a time"
        }
    }

    /// `3.5`.
    public var line: String { "\(major).\(minor)" }

    public static func < (a: ClusterVersion, b: ClusterVersion) -> Bool {
        (a.major, a.minor, a.patch) < (b.major, b.minor, b.patch)
    }
}
