import Bytes
import EtcdAPI

/// What a request is about: its keys, and the names and numbers of an administrative call.
///
/// It reads only fields that are listed here, so it never holds a value, password or token. The message may be cut off or malformed.
/// The unsafe pointers are borrowed parts of that message, which are copied before the initializer returns.
public struct RequestSubject: Sendable {
    public struct Operation: Sendable {
        public enum Kind: String, Sendable { case compare, range, put, delete, watch }

        public let kind: Kind
        public var key: [UInt8] = []
        public var rangeEnd: [UInt8] = []
        public var valueSize: Int?
        public var options: [(name: String, value: UInt64)] = []
        /// In a transaction, whether it is in the outermost success branch; nil for that level's compares.
        public var branch: Bool?
        /// The innermost branch that it is in.
        var branchID: BranchID?

        public var isWrite: Bool { kind == .put || kind == .delete }

        /// Whether it can touch a key with this prefix.
        public func overlaps(prefix: [UInt8]) -> Bool {
            key.starts(with: prefix)
                || key.lexicographicallyPrecedes(prefix) && (rangeEnd == [0] || prefix.lexicographicallyPrecedes(rangeEnd))
        }
    }

    /// How much of a request is kept.
    public struct Limits: Sendable {
        public static let brief: Limits = Limits(operations: 8, keyBytes: 256)
        public static let full: Limits = Limits(operations: 256, keyBytes: 1_024)
        static let wholeKeys: Limits = Limits(operations: 256, keyBytes: .max)

        let operations: Int
        let keyBytes: Int

        fileprivate var factBytes: Int { min(keyBytes, Self.full.keyBytes) }
    }

    private enum Field {
        case number(UInt64)
        /// With its announced length, which is greater if the message was cut off.
        case bytes(UnsafeRawBufferPointer, length: Int)
    }

    public private(set) var operations: [Operation] = []
    /// Operations beyond the limit.
    public private(set) var omitted: Int = 0
    /// There were operations, whether or not they were kept.
    public private(set) var hasKeys: Bool = false
    public private(set) var facts: [(name: String, value: String)] = []
    private let limits: Limits
    let isTransaction: Bool

    /// - Parameter keeps: is asked about each operation, with the number that are kept already.
    public init(
        _ procedure: Procedure, _ message: UnsafeRawBufferPointer, _ limits: Limits,
        keeps: (Operation, _ kept: Int) -> Bool = { _, _ in true }
    ) {
        (self.limits, isTransaction) = (limits, procedure == .kvTxn)
        guard !message.isEmpty else { return }
        switch procedure {
        case .kvRange, .kvRangeStream: add(Self.operation(.range, message), keeps)
        case .kvPut: add(Self.operation(.put, message), keeps)
        case .kvDeleteRange: add(Self.operation(.delete, message), keeps)
        case .kvTxn: readTransaction(message, within: nil, depth: 0, keeps)
        case .watch: add(Self.operation(.watch, message), keeps)
        case .lock, .electionCampaign: add(Self.candidates(.put, message), keeps)
        case .electionLeader, .electionObserve: add(Self.candidates(.range, message), keeps)
        case .lockUnlock: add(Operation(kind: .delete, key: Self.bytes(1, of: message)), keeps)
        case .electionProclaim, .electionResign:
            let key: [UInt8] = Self.bytes(1, of: message).withBytes { Self.bytes(2, of: $0) }
            add(Operation(kind: procedure == .electionResign ? .delete : .put, key: key), keeps)
        default: read(Self.factNames(procedure), message, procedure)
        }
    }

    /// Some writes of a transaction.
    init(writes: [Operation]) { (limits, isTransaction, hasKeys, operations) = (.wholeKeys, true, true, writes) }

    /// Visits every write of a transaction that its outcome does not rule out, however many there are.
    static func forEachWrite(of transaction: [UInt8], _ outcome: WriteOutcome?, _ body: (Operation) -> Void) {
        _ = transaction.withBytes { message in
            RequestSubject(.kvTxn, message, .wholeKeys) { operation, _ in
                if operation.isWrite, let branch = operation.branchID, outcome?.executed.contains(branch) ?? true {
                    body(operation)
                }
                return false
            }
        }
    }

    /// In the style of etcd's `request content`.
    public var text: String {
        var parts: [String] = facts.map {
            $0.value.utf8.contains(UInt8(ascii: " ")) ? "\($0.name):\"\($0.value)\"" : "\($0.name):\($0.value)"
        }
        for operation in operations {
            var words: [String] = ["key:" + Self.quoted(operation.key)]
            if !operation.rangeEnd.isEmpty { words.append("range_end:" + Self.quoted(operation.rangeEnd)) }
            if let size = operation.valueSize { words.append("value_size:\(size)") }
            words += operation.options.map { "\($0.name):" + Self.text($0.value, of: $0.name) }
            var part: String = words.joined(separator: " ")
            if isTransaction { part = "\(operation.kind.rawValue):<\(part)>" }
            parts.append(operation.branch.map { ($0 ? "success" : "failure") + ":<\(part)>" } ?? part)
        }
        return (parts + (omitted > 0 ? ["omitted:\(omitted)"] : [])).joined(separator: " ")
    }

    /// Text that cannot end the quotation stays as it is, because the log and the commands escape control characters themselves.
    private static func quoted(_ key: [UInt8]) -> String {
        guard let text = String(validating: key, as: UTF8.self), !key.contains(where: "\"\\".utf8.contains) else {
            return GoText.quoted(key)
        }
        return "\"\(text)\""
    }

    /// A number by its name in etcd's API, if it has one.
    private static func text(_ value: UInt64, of field: String, _ procedure: Procedure? = nil) -> String {
        let names: [String]
        switch field {
        case "lease", "member": return String(value, radix: 16)
        case "is_learner", "is_check", "serializable", "keys_only", "count_only": return String(value != 0)
        case "action":
            names = procedure == .maintenanceAlarm ? AlarmRequest.AlarmAction.names : DowngradeRequest.DowngradeAction.names
        case "alarm": names = AlarmType.names
        case "type": names = Permission.Kind.names
        case "sort_order": names = RangeRequest.SortOrder.names
        default: names = []
        }
        return value < names.count ? names[Int(value)] : String(value)
    }

    // MARK: Keys

    private mutating func add(_ operation: Operation, _ keeps: (Operation, Int) -> Bool) {
        hasKeys = true
        guard keeps(operation, operations.count) else { return }
        guard operations.count < limits.operations else { return omitted += 1 }
        var kept: Operation = operation
        if kept.key.count > limits.keyBytes { kept.key = Array(kept.key.prefix(limits.keyBytes)) }
        if kept.rangeEnd.count > limits.keyBytes { kept.rangeEnd = Array(kept.rangeEnd.prefix(limits.keyBytes)) }
        operations.append(kept)
    }

    private static func operation(
        _ kind: Operation.Kind, _ message: UnsafeRawBufferPointer, key: Int = 1, branch: Bool? = nil, branchID: BranchID? = nil
    )
        -> Operation
    {
        var operation: Operation = Operation(kind: kind, branch: branch, branchID: branchID)
        fields(message) { number, field in
            switch (kind, number, field) {
            case (_, key, .bytes(let bytes, _)): operation.key = Array(bytes)
            case (.put, 2, .bytes(_, let length)): operation.valueSize = length
            case (.range, 2, .bytes(let bytes, _)), (.delete, 2, .bytes(let bytes, _)), (.watch, 2, .bytes(let bytes, _)),
                (.compare, 64, .bytes(let bytes, _)):
                operation.rangeEnd = Array(bytes)
            case (_, _, .number(let value)):
                guard let name = optionName(kind, number) else { break }
                operation.options.removeAll { $0.name == name }
                operation.options.append((name, value))
            default: break
            }
        }
        return operation
    }

    private static func optionName(_ kind: Operation.Kind, _ field: Int) -> String? {
        switch (kind, field) {
        case (.put, 3): "lease"
        case (.range, 3): "limit"
        case (.range, 4): "revision"
        case (.range, 5): "sort_order"
        case (.range, 7): "serializable"
        case (.range, 8): "keys_only"
        case (.range, 9): "count_only"
        default: nil
        }
    }

    /// - Parameter outer: where a nested transaction stands.
    private mutating func readTransaction(
        _ message: UnsafeRawBufferPointer, within outer: (branch: Bool, id: BranchID, position: Int)?, depth: Int,
        _ keeps: (Operation, Int) -> Bool
    ) {
        // A deeper one is refused.
        guard depth <= largestTransactionDepth else { return }
        var (successes, failures): (Int, Int) = (0, 0)
        Self.fields(message) { number, field in
            guard case .bytes(let bytes, _) = field, number <= 3 else { return }
            guard number > 1 else { return add(Self.operation(.compare, bytes, key: 3, branch: outer?.branch), keeps) }
            let isSuccess: Bool = number == 2
            let position: Int = isSuccess ? successes : failures
            if isSuccess { successes += 1 } else { failures += 1 }
            let branch: Bool = outer?.branch ?? isSuccess
            let id: BranchID =
                outer.map { BranchID(isSuccess: isSuccess, at: $0.position, in: $0.id) } ?? BranchID(isSuccess: isSuccess)
            // As in the decoder, the last of several requests in one operation counts.
            var last: (number: Int, request: UnsafeRawBufferPointer)?
            Self.fields(bytes) { if case .bytes(let request, _) = $1, $0 <= 4 { last = ($0, request) } }
            guard let (kind, request) = last else { return }
            guard kind < 4 else { return readTransaction(request, within: (branch, id, position), depth: depth + 1, keeps) }
            add(Self.operation(kind == 1 ? .range : kind == 2 ? .put : .delete, request, branch: branch, branchID: id), keeps)
        }
    }

    // MARK: Locks and elections

    /// A lock or campaign writes the key `NAME/LEASE`. While the lease is not known, that may be any key under `NAME/`.
    private static func candidates(_ kind: Operation.Kind, _ message: UnsafeRawBufferPointer) -> Operation {
        let name: [UInt8] = bytes(1, of: message)
        let prefix: [UInt8] = name + [UInt8(ascii: "/")]
        var lease: UInt64 = 0
        fields(message) { if case (2, .number(let value)) = ($0, $1) { lease = value } }
        guard kind == .put, lease != 0 else { return Operation(kind: kind, key: prefix, rangeEnd: name + [UInt8(ascii: "0")]) }
        return Operation(kind: kind, key: prefix + String(Int64(bitPattern: lease), radix: 16).utf8, options: [("lease", lease)])
    }

    mutating func resolveCandidate(key: [UInt8], lease: Int64) {
        guard !operations.isEmpty else { return }
        operations = [
            Operation(kind: .put, key: Array(key.prefix(limits.keyBytes)), options: [("lease", UInt64(bitPattern: lease))])
        ]
    }

    // MARK: Administrative calls

    private static func factNames(_ procedure: Procedure) -> [Int: String] {
        switch procedure {
        case .kvCompact, .maintenanceHashKV: [1: "revision"]
        case .leaseGrant: [1: "ttl", 2: "lease"]
        case .leaseRevoke, .leaseTimeToLive: [1: "lease"]
        case .clusterMemberAdd: [1: "peer_url", 2: "is_learner"]
        case .clusterMemberRemove, .clusterMemberUpdate, .clusterMemberPromote, .maintenanceMoveLeader:
            [1: "member", 2: "peer_url"]
        case .clusterMemberReplace: [1: "member", 2: "peer_url", 4: "is_check"]
        case .maintenanceAlarm: [1: "action", 2: "member", 3: "alarm"]
        case .maintenanceDowngrade: [1: "action", 2: "version"]
        case .authenticate, .authUserAdd, .authUserGet, .authUserDelete, .authUserChangePassword: [1: "user"]
        case .authUserGrantRole, .authUserRevokeRole: [1: "user", 2: "role"]
        case .authRoleAdd, .authRoleGet, .authRoleDelete: [1: "role"]
        case .authRoleGrantPermission: [1: "role", 2: "permission"]
        case .authRoleRevokePermission: [1: "role", 2: "key", 3: "range_end"]
        default: [:]
        }
    }

    private mutating func read(_ names: [Int: String], _ message: UnsafeRawBufferPointer, _ procedure: Procedure) {
        // An enum's first value is not encoded.
        if let name = names[1], name == "action" || name == "type" { set(name, Self.text(0, of: name, procedure)) }
        Self.fields(message) { number, field in
            guard let name = names[number] else { return }
            switch field {
            case .number(let value): set(name, Self.text(value, of: name, procedure))
            case .bytes(let bytes, _) where name == "permission": read([1: "type", 2: "key", 3: "range_end"], bytes, procedure)
            case .bytes(let bytes, let length):
                let shown: [UInt8] =
                    name == "peer_url"
                    ? Self.withoutUserinfo(bytes, isWhole: length == bytes.count) : Array(bytes.prefix(limits.factBytes))
                set(name, KeyText.escaped(Array(shown.prefix(limits.factBytes))))
            }
        }
    }

    /// As in the decoder, the last of a repeated field counts.
    private mutating func set(_ name: String, _ value: String) {
        facts.removeAll { $0.name == name }
        facts.append((name, value))
    }

    /// The URL may be malformed, so everything between the scheme and the last `@` goes. If it was cut off, that `@` may be missing.
    private static func withoutUserinfo(_ url: UnsafeRawBufferPointer, isWhole: Bool) -> [UInt8] {
        guard let end = isWhole ? url.lastIndex(of: UInt8(ascii: "@")) : url.endIndex else { return Array(url) }
        let scheme: String = ["http://", "https://", "unix://", "unixs://"].first { url.starts(with: $0.utf8) } ?? ""
        return Array((scheme + "xxxxx").utf8) + url[end...]
    }

    // MARK: Fields

    private static func bytes(_ number: Int, of message: UnsafeRawBufferPointer) -> [UInt8] {
        var last: [UInt8] = []
        fields(message) { if case (number, .bytes(let bytes, _)) = ($0, $1) { last = Array(bytes) } }
        return last
    }

    private static func fields(_ message: UnsafeRawBufferPointer, _ body: (Int, Field) -> Void) {
        var reader: ByteReader = ByteReader(message)
        while let tag = try? reader.nextTag() {
            switch tag.wire {
            case .varint:
                guard let value = try? reader.varint() else { return }
                body(tag.field, .number(value))
            case .lengthDelimited:
                guard let length = (try? reader.varint()).map({ Int(clamping: $0) }),
                    let bytes = try? reader.take(min(length, reader.remaining))
                else { return }
                body(tag.field, .bytes(bytes, length: length))
            default: guard (try? reader.skip(tag)) != nil else { return }
            }
        }
    }
}
