import CommandLine

/// A manifest or a head that is listed, but that the storage refuses to return, or that cannot be parsed. Only its name is known.
struct UnreadableFile: Equatable, CustomStringConvertible {
    let name: String
    /// The storage's error; nil if the content is the problem.
    var error: String?

    var description: String { error.map { "\(name) cannot be read: \($0)" } ?? "\(name) is corrupt or from a newer release" }

    /// When a manifest's backup was begun; nil for a head. Without a time in its name it may be the newest.
    var backupTime: Int64? {
        guard name.hasPrefix("full-") else { return nil }
        let digits = Array(name.dropFirst(5).prefix(15).filter(\.isNumber))
        guard digits.count == 14 else { return .max }
        let pairs = stride(from: 0, to: 14, by: 2).map { String(digits[$0..<$0 + 2]) }
        return TimeText.parse("\(pairs[0])\(pairs[1])-\(pairs[2])-\(pairs[3])T\(pairs[4]):\(pairs[5]):\(pairs[6])Z") ?? .max
    }

    /// Names of manifests sort by time.
    func isNewer(than full: BackupManifest) -> Bool { backupTime != nil && name > full.manifestName }

    func mayBelong(to timeline: BackupTimeline) -> Bool {
        backupTime.map { $0 >= timeline.beginning } ?? (BackupTimeline.Head.place(of: name)?.timeline == timeline.id)
    }
}
