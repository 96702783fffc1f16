import Bytes
import EtcdAPI

/// An HTTP response.
public struct V2Response: Sendable {
    public var status: Int
    /// Spelled as by etcd, because scripts search for that.
    public var fields: [(name: String, value: String)] = []
    public var body: [UInt8] = []

    init(_ status: Int, _ json: JSON) {
        self.init(status, [("Content-Type", "application/json")], json.bytes() + "\n".utf8)
    }

    init(_ status: Int, _ fields: [(name: String, value: String)] = [], _ body: [UInt8] = []) {
        (self.status, self.fields, self.body) = (status, fields, body)
    }

    public static func clusterField(_ id: UInt64) -> (name: String, value: String) {
        ("X-Etcd-Cluster-Id", String(id, radix: 16))
    }

    /// The head of a successful request for keys. Responses of the v3 API carry no Raft index.
    init(_ status: Int, _ header: ResponseHeader) {
        let revision: String = "\(header.revision)"
        self.init(
            status,
            [
                ("Content-Type", "application/json"), ("X-Etcd-Index", revision), ("X-Raft-Index", revision),
                ("X-Raft-Term", "\(header.raftTerm)"), Self.clusterField(header.clusterId),
            ])
    }
}

public struct V2Error: Error, Equatable, Sendable, CustomStringConvertible {
    enum Code: Int {
        case keyNotFound = 100
        case compareFailed = 101
        case notFile = 102
        case notDirectory = 104
        case keyExists = 105
        case rootIsReadOnly = 107
        case directoryNotEmpty = 108
        case unauthorized = 110
        case prevValueRequired = 201
        case ttlIsNoNumber = 202
        case indexIsNoNumber = 203
        case invalidField = 209
        case invalidForm = 210
        case refreshHasValue = 211
        case refreshNeedsTTL = 212
        case raftInternal = 300
        case historyCleared = 401
    }

    let code: Code
    let cause: String
    let index: Int64

    init(_ code: Code, _ cause: String, index: Int64 = 0) { (self.code, self.cause, self.index) = (code, cause, index) }

    init(_ error: V3Error) {
        if error.isDenial || error.wantsLogin || error.is(.authFailed) {
            self.init(.unauthorized, "Insufficient credentials")
        } else if error.isRequestTooLarge {
            // Clients take status 500 for a failed member, and send the request again.
            self.init(
                .invalidField,
                error.message + (error.is(.tooManyOps) ? ": see --max-txn-ops" : ": see --max-request-bytes") + " of the members")
        } else {
            self.init(.raftInternal, error.message)
        }
    }

    private var wire: (status: Int, message: String) {
        switch code {
        case .keyNotFound: (404, "Key not found")
        case .compareFailed: (412, "Compare failed")
        case .notFile: (403, "Not a file")
        case .notDirectory: (400, "Not a directory")
        case .keyExists: (412, "Key already exists")
        case .rootIsReadOnly: (400, "Root is read only")
        case .directoryNotEmpty: (403, "Directory not empty")
        case .unauthorized: (401, "The request requires user authentication")
        case .prevValueRequired: (400, "PrevValue is Required in POST form")
        case .ttlIsNoNumber: (400, "The given TTL in POST form is not a number")
        case .indexIsNoNumber: (400, "The given index in POST form is not a number")
        case .invalidField: (400, "Invalid field")
        case .invalidForm: (400, "Invalid POST form")
        case .refreshHasValue: (400, "Value provided on refresh")
        case .refreshNeedsTTL: (400, "A TTL must be provided on refresh")
        case .raftInternal: (500, "Raft Internal Error")
        case .historyCleared: (400, "The event in requested index is outdated and cleared")
        }
    }

    public var description: String { code == .raftInternal ? cause : "\(wire.message) (\(cause))" }

    var response: V2Response {
        var response: V2Response = V2Response(
            wire.status,
            .presentFields([
                "errorCode": .count(code.rawValue), "message": .string(wire.message),
                "cause": cause.isEmpty ? nil : .string(cause), "index": .count(index),
            ]))
        response.fields.append(("X-Etcd-Index", "\(index)"))
        return response
    }
}

struct V2Node {
    var path: V2Path
    var value: [UInt8]?
    var isDirectory: Bool = false
    /// In milliseconds since 1970.
    var expiration: Int64?
    var children: [V2Node] = []
    var modified: Int64
    var created: Int64

    func json(at now: Int64) -> JSON {
        // A lease outlasts its TTL after an election.
        let ttl: Int64? = expiration.flatMap { $0 > now ? ($0 - now - 1) / 1_000 + 1 : nil }
        return .presentFields([
            "key": path.depth == 0 ? nil : .string(path.description),
            "value": value.map { .string(String(decoding: $0, as: UTF8.self)) }, "dir": isDirectory ? .bool(true) : nil,
            "expiration": expiration.map { .string(Self.text(ofMilliseconds: $0)) }, "ttl": ttl.map(JSON.count),
            "nodes": children.isEmpty ? nil : .array(children.map { $0.json(at: now) }),
            "modifiedIndex": modified == 0 ? nil : .count(modified), "createdIndex": created == 0 ? nil : .count(created),
        ])
    }

    private static func text(ofMilliseconds time: Int64) -> String {
        CalendarTime(seconds: time / 1_000).formatted("%FT%T.") + String(1_000 + time % 1_000).dropFirst() + "000000Z"
    }
}

struct V2Event {
    enum Action: String { case get, set, create, update, delete, compareAndSwap, compareAndDelete, expire }

    var action: Action
    var node: V2Node?
    var previous: V2Node?

    init(_ action: Action, _ node: V2Node?, previous: V2Node? = nil) {
        (self.action, self.node, self.previous) = (action, node, previous)
    }

    init(_ action: Action, removing previous: V2Node, at revision: Int64) {
        let node: V2Node = V2Node(
            path: previous.path, isDirectory: previous.isDirectory, modified: revision, created: previous.created)
        self.init(action, node, previous: previous)
    }

    var status: Int { action == .create || (action == .set && previous == nil) ? 201 : 200 }

    func line(at now: Int64) -> [UInt8] {
        JSON.presentFields(["action": .string(action.rawValue), "node": node?.json(at: now), "prevNode": previous?.json(at: now)])
            .bytes() + "\n".utf8
    }
}
