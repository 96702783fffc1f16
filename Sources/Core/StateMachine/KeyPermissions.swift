import Bytes
import EtcdAPI

/// Keys from one on, up to another or without end.
struct KeySpan: Equatable, Sendable {
    let first: [UInt8]
    /// The first key past it, or nil for no end.
    var end: [UInt8]?

    /// As requests and permissions spell it: one key where the range end is empty, no end where it is one zero byte.
    init(key: [UInt8], rangeEnd: [UInt8]) {
        first = key
        end = rangeEnd.isEmpty ? key + [0] : rangeEnd == [0] ? nil : rangeEnd
    }

    /// `key` is past it.
    fileprivate func endsAt(_ key: [UInt8]) -> Bool { end.map { !key.lexicographicallyPrecedes($0) } ?? false }

    /// There is something between it and `key`.
    fileprivate func endsBefore(_ key: [UInt8]) -> Bool { end.map { $0.lexicographicallyPrecedes(key) } ?? false }

    fileprivate func endsBefore(endOf other: KeySpan) -> Bool {
        guard let end else { return false }
        return other.end.map { end.lexicographicallyPrecedes($0) } ?? true
    }
}

/// What all roles of a user permit together. Worked out when users and roles change, and not for every request.
struct KeyPermissions: Sendable {
    let isRoot: Bool
    private let reads: [KeySpan]
    private let writes: [KeySpan]

    init(_ user: UserRecord, _ roles: [ByteText: RoleRecord]) {
        isRoot = user.roles.contains(AuthenticationTable.root)
        let permissions = user.roles.compactMap { roles[$0] }.flatMap(\.keyPermission)
        reads = KeyPermissions.merged(permissions.filter { $0.permits(.read) })
        writes = KeyPermissions.merged(permissions.filter { $0.permits(.write) })
    }

    /// In ascending order, without two that overlap or touch: what several permissions cover side by side is covered.
    private static func merged(_ permissions: [Permission]) -> [KeySpan] {
        // What ends before it begins, as releases before 3.5.8 let it pass, spans nothing.
        let spans = permissions.filter { $0.key.isEmpty || $0.isValid }.map { KeySpan(key: $0.key, rangeEnd: $0.rangeEnd) }
            .sorted { $0.first.lexicographicallyPrecedes($1.first) }
        var merged: [KeySpan] = []
        for span in spans {
            if let last = merged.last, !last.endsBefore(span.first) {
                if last.endsBefore(endOf: span) { merged[merged.count - 1].end = span.end }
            } else {
                merged.append(span)
            }
        }
        return merged
    }

    /// The permitted span that contains the key.
    func span(for access: AuthenticationTable.Access, containing key: [UInt8]) -> KeySpan? {
        let spans: [KeySpan] = access == .read ? reads : writes
        let begun: Int = spans.countOfLeading { !key.lexicographicallyPrecedes($0.first) }
        return begun > 0 && !spans[begun - 1].endsAt(key) ? spans[begun - 1] : nil
    }

    func permits(_ access: AuthenticationTable.Access, key: [UInt8], rangeEnd: [UInt8]) -> Bool {
        guard let span = span(for: access, containing: key) else { return false }
        return rangeEnd.isEmpty || !span.endsBefore(endOf: KeySpan(key: key, rangeEnd: rangeEnd))
    }

    func permitsAllReads(of other: KeyPermissions) -> Bool {
        if isRoot || other.isRoot { return isRoot }
        // Arrays that share their storage are compared in constant time.
        return reads == other.reads
            || other.reads.allSatisfy { span(for: .read, containing: $0.first)?.endsBefore(endOf: $0) == false }
    }
}

extension Permission {
    fileprivate func permits(_ access: AuthenticationTable.Access) -> Bool {
        switch permType {
        case .readwrite: true
        case .read: access == .read
        case .write: access == .write
        case .unrecognized: false
        }
    }

    /// It spans something.
    public var isValid: Bool {
        !key.isEmpty && (rangeEnd.isEmpty || rangeEnd == [0] || key.lexicographicallyPrecedes(rangeEnd))
    }
}
