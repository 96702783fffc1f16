/// Decides between a host's own settings and those of the cluster that it joins or restores.
public struct SettingsInheritance: Equatable, Sendable {
    /// A retention means something else in the other mode, so both come from the same side.
    private static let compaction: Set<String> = ["auto-compaction-mode", "auto-compaction-retention"]

    /// From the cluster.
    public let taken: [String: String]
    /// The host's settings that give way without a replacement.
    public let dropped: Set<String>

    /// - Parameter isRetired: the host's member has left its cluster, so nobody has kept its file up to date.
    public init(own: Set<String>, cluster: [String: String], isRetired: Bool) {
        var prevailing: Set<String> = isRetired ? Set(cluster.keys) : own
        if !prevailing.isDisjoint(with: Self.compaction) {
            prevailing.formUnion(Self.compaction)
        }
        taken = isRetired ? cluster : cluster.filter { !prevailing.contains($0.key) }
        dropped = isRetired ? own.intersection(prevailing).subtracting(cluster.keys) : []
    }
}
