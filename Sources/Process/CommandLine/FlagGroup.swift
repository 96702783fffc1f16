/// Flags that several commands share. Help lists them after a command's own flags, and the reference describes them once.
public struct FlagGroup: Equatable, Sendable {
    let title: String
    let summary: String
    /// The command whose help describes the flags, such as `quorate ctl options`. Other commands then list only their names.
    let describedBy: String?

    public init(_ title: String, _ summary: String, describedBy: String? = nil) {
        (self.title, self.summary, self.describedBy) = (title, summary, describedBy)
    }
}

extension [Flag] {
    public func shared(in group: FlagGroup) -> [Flag] { map { $0.shared(in: group) } }

    var own: [Flag] { filter { $0.group == nil } }

    /// The shared flags by group, in order of appearance, and each name once.
    var groups: [(group: FlagGroup, flags: [Flag])] {
        var groups: [(group: FlagGroup, flags: [Flag])] = []
        for flag in self {
            guard let group = flag.group else { continue }
            if let index = groups.firstIndex(where: { $0.group == group }) {
                if !groups[index].flags.contains(where: { $0.name == flag.name }) { groups[index].flags.append(flag) }
            } else {
                groups.append((group, [flag]))
            }
        }
        return groups
    }
}
