import Host
import Raft

/// Names and lists a member's data that was set aside. Only an operator deletes it, unless a newer copy takes its name.
public enum OldData: Equatable, Sendable {
    /// The WAL and the snapshot directory of a member that was replaced.
    case damagedMember(MemberID)
    /// The page file before the last automatic repair.
    case damagedPageFile
    /// The page file before a run of `quorate repair`, numbered from 1.
    case replacedPageFile(Int)
    /// The directories after `quorate leave`, with its time.
    case left(String)
    /// The data before the `recover` or `restore` with this ID.
    case before(String)
    /// A pod's member that was removed. The cluster went on with all of this data, so only the newest copy is kept.
    case removed
    /// A pod's member of another cluster. It may be the only copy.
    case otherCluster(UInt64)

    /// The part of the name that marks old data. It follows a dot in the original's name, or names a directory inside the original.
    public var name: String {
        switch self {
        case .damagedMember(let id): "damaged-" + MemberIdentity.text(id)
        case .damagedPageFile: "damaged"
        case .replacedPageFile(let number): "replaced-\(number)"
        case .left(let time): "left-" + time
        case .before(let id): "before-" + id
        case .removed: "removed"
        case .otherCluster(let id): "cluster-" + MemberIdentity.text(id)
        }
    }

    /// Accepts only what Quorate generates, so that an operator's own copies, such as `db.damaged.bak`, are never listed.
    public init?(name: some StringProtocol) {
        let kind: String = String(name.prefix { $0 != "-" })
        let detail: String = String(name.dropFirst(kind.count + 1))
        // A second copy of another cluster's data gets a plus sign.
        let id: UInt64? = MemberIdentity.parse(detail.prefix { $0 != "+" }).flatMap { Self.looksRandom($0) ? $0 : nil }
        switch (kind, id) {
        case ("damaged", _) where name == kind: self = .damagedPageFile
        case ("removed", _) where name == kind: self = .removed
        case ("damaged", let id?) where detail == MemberIdentity.text(id): self = .damagedMember(id)
        case ("cluster", let id?) where Self.isGenerated(id, detail): self = .otherCluster(id)
        case ("replaced", _): if let number = UInt16(detail) { self = .replacedPageFile(Int(number)) } else { return nil }
        case ("left", _) where Self.isTime(detail): self = .left(detail)
        case ("before", _) where Self.isTime(detail): self = .before(detail)
        default: return nil
        }
    }

    /// A date or a counter is a hexadecimal number too.
    private static func looksRandom(_ id: UInt64) -> Bool {
        let text: String = MemberIdentity.text(id)
        return text.count >= (text.allSatisfy(\.isNumber) ? 15 : 10)
    }

    private static func isGenerated(_ id: UInt64, _ text: String) -> Bool {
        text.hasPrefix(MemberIdentity.text(id)) && text.drop { $0 != "+" }.allSatisfy { $0 == "+" }
    }

    /// Such as `20270101T012411Z`, which a hyphen and a hexadecimal number may follow.
    private static func isTime(_ text: String) -> Bool {
        let shape: String = String(text.prefix(16).map { $0.isASCII && $0.isNumber ? "0" : $0 })
        let rest: Substring = text.dropFirst(16)
        return shape == "00000000T000000Z"
            && (rest.isEmpty || rest.hasPrefix("-") && MemberIdentity.parse(rest.dropFirst()) != nil)
    }

    public func path(beside original: String) -> String { Self.trimmed(original) + "." + name }
    /// For an original that cannot be renamed, such as a mount point.
    public func path(inside original: String) -> String { Self.trimmed(original) + "/" + name }

    /// Everything that was set aside from this directory, with the `.broken` copies of WAL segments and snapshot files.
    public static func paths(of directory: DataDirectory, on disk: any Disk) -> [String] {
        let originals: [String] = [
            directory.path, directory.memberPath, directory.walPath, directory.snapshotPath, directory.pageFilePath,
        ]
        let kept: [String] = originals.map(trimmed).flatMap { original in
            copies(of: original, on: disk).filter { $0.data.originals(in: directory).map(trimmed).contains(original) }.map(\.path)
        }
        let broken: [String] = [(directory.walPath, ".wal.broken"), (directory.snapshotPath, ".snap.broken")].flatMap {
            path, suffix in
            ((try? disk.list(path)) ?? []).filter { $0.hasSuffix(suffix) }.map { trimmed(path) + "/" + $0 }
        }
        return Set(kept + broken).sorted()
    }

    /// What lies beside or inside one path.
    public static func copies(of path: String, on disk: any Disk) -> [(data: OldData, path: String)] {
        let original: String = trimmed(path)
        let parent: String = String(original[..<(original.lastIndex(of: "/").map(original.index(after:)) ?? original.startIndex)])
        let prefix: String = original.dropFirst(parent.count) + "."
        let beside: [(data: OldData, path: String)] = ((try? disk.list(parent.isEmpty ? "." : trimmed(parent))) ?? []).compactMap
        { name in
            name.hasPrefix(prefix) ? OldData(name: name.dropFirst(prefix.count)).map { ($0, parent + name) } : nil
        }
        return beside
            + ((try? disk.list(original)) ?? []).compactMap { name in
                OldData(name: name).flatMap { $0.mayLieInside ? ($0, original + "/" + name) : nil }
            }
    }

    private var mayLieInside: Bool {
        switch self {
        case .damagedMember, .left, .before: true
        case .damagedPageFile, .replacedPageFile, .removed, .otherCluster: false
        }
    }

    private func originals(in directory: DataDirectory) -> [String] {
        switch self {
        case .damagedMember: [directory.walPath, directory.snapshotPath]
        case .damagedPageFile, .replacedPageFile: [directory.pageFilePath]
        case .left: [directory.path, directory.walPath]
        case .before: [directory.memberPath, directory.walPath]
        case .removed, .otherCluster: [directory.memberPath]
        }
    }

    private static func trimmed(_ path: String) -> String {
        var path: String = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }
}
