import Bytes
import EtcdAPI

/// The nodes in listings of a v2 store.
public struct V2Import {
    public struct Problem: Error, Equatable, CustomStringConvertible {
        public let description: String
    }

    public struct Node {
        public let path: V2Path
        /// nil for a directory.
        public let value: [UInt8]?
        /// What was left at the time of the listing, so that clients have that long to come back.
        public let ttl: Int64?
    }

    /// Each directory precedes its nodes. Expired ones are left out.
    public private(set) var nodes: [Node] = []

    /// - Parameters:
    ///   - listings: responses to GET requests.
    ///   - prefix: of the v2 keys to copy.
    public init(_ listings: [JSON], prefix: [UInt8]) throws(Problem) {
        for listing in listings {
            guard listing["action"]?.string == "get", let node = listing["node"], node.object != nil else {
                let error: String? = listing["message"]?.string.map { "the input is an error response: \($0)" }
                throw Problem(description: error ?? "the input is not a response to GET /v2/keys/?recursive=true")
            }
            try add(node, below: nil)
        }
        nodes.removeAll { !$0.path.bytes.starts(with: prefix) }
        if nodes.isEmpty, !prefix.isEmpty { throw Problem(description: "no v2 key begins with \(ByteText(prefix))") }
    }

    private mutating func add(_ json: JSON, below parent: V2Path?) throws(Problem) {
        let path: V2Path = V2Path(cleaning: (json["key"]?.string ?? "").utf8)
        let problem: (String) -> Problem = {
            Problem(description: "\(path.depth == 0 ? "a node without a key" : "\(path)"): \($0)")
        }
        let isDirectory: Bool = json["dir"]?.bool == true
        let value: [UInt8]? = json["value"]?.string.map { Array($0.utf8) }
        guard isDirectory != (value != nil), isDirectory || path.depth > 0 else {
            throw problem("it needs either a quoted \"value\" or \"dir\": true")
        }
        guard parent.map({ path.depth > 0 && path.parent == $0 }) ?? true else {
            throw problem("it is listed in another directory")
        }
        do throws(V2Error) { try path.checkLimits() } catch { throw problem(error.cause) }
        let ttl: Int64? = json["ttl"]?.int64
        guard json["ttl"] == nil || ttl ?? .max <= V2KeysRequest.maximumTTL else {
            throw problem("\"ttl\" is not a valid number")
        }
        guard let children = (json["nodes"] ?? .array([])).array else { throw problem("\"nodes\" is not an array") }
        // etcd leaves the TTL out once it has run out.
        if ttl != nil || json["expiration"]?.string != nil, ttl ?? 0 <= 0 { return }
        if path.depth > 0 { nodes.append(Node(path: path, value: value, ttl: ttl)) }
        for child in children { try add(child, below: path) }
    }
}
