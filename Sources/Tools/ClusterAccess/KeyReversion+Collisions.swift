import CommandLine
import EtcdAPI
import V2API

/// A v2 file hides a directory of the same name. These checks find a name that was one and is now the other, and would become both.
extension KeyReversion {
    /// Where the current node has a lease, or only missing keys are restored. Reads all keys, without using them up.
    func collisionWithinSelection() throws(CommandFailure) -> [UInt8]? {
        var pairs: KeyDifference = pairs
        // Files that exist at only one of the two times. Each name begins with the previous one.
        var files: [(name: [UInt8], isCurrent: Bool, hasMark: Bool)] = []
        while let (now, then) = try pairs.next(), let pair = now ?? then {
            guard now == nil || then == nil else { continue }
            let isCurrent: Bool = now != nil
            let willExist: Bool = isCurrent ? onlyAdds || isLeased(now, then) : !isLeased(now, then)
            files.removeAll { !pair.key.starts(with: $0.name) }
            for position in files.indices where files[position].isCurrent != isCurrent {
                let mark: [UInt8] = V2Records.mark(ofDirectory: files[position].name)
                if pair.key == mark { files[position].hasMark = V2Records.isMarkValue(pair.value) }
                if files[position].hasMark, willExist, pair.key.starts(with: mark) { return files[position].name }
            }
            if willExist { files.append((pair.key, isCurrent, false)) }
        }
        return nil
    }

    /// Where the current node is not selected.
    /// - Parameter selected: a prefix or a key.
    func collision(beside selected: [UInt8], _ isSelected: ([UInt8]) -> Bool) throws(CommandFailure) -> [UInt8]? {
        // The longer key is the mark.
        func hasReplaced(_ current: [UInt8], _ earlier: [UInt8]) throws(CommandFailure) -> Bool {
            guard !current.isEmpty, !isSelected(current), let now = try valueNow(current), try valueNow(earlier) == nil,
                let then = try valueThen(earlier), V2Records.isMarkValue(current.count > earlier.count ? now : then)
            else { return false }
            return try valueThen(current) == nil
        }
        let own: [UInt8] = V2Records.mark(ofDirectory: selected)
        for mark in V2Records.marks(above: own) where try hasReplaced(mark.dropLast(), mark) { return mark.dropLast() }
        return try hasReplaced(own, selected) ? selected : nil
    }
}
