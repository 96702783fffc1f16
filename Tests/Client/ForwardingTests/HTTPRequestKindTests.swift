import EtcdJSON
import Forwarding
import Testing

/// What requests over HTTP/1.1 may be done with: etcd's JSON gateway under its three prefixes, its pages, and the v2 API.
@Suite struct HTTPRequestKindTests {
    private func kind(_ method: String, _ path: String, _ query: String = "") -> HTTPRequestKind {
        HTTPRequestKind(method: method, path: path, query: query, routes: GatewayRoute.all())
    }

    @Test(arguments: ["/v3/", "/v3beta/", "/v3alpha/"])
    func readsOfTheGatewayAreReadsAlthoughTheyArePosted(prefix: String) {
        for call in [
            "kv/range", "lease/timetolive", "kv/lease/leases", "cluster/member/list", "auth/user/list", "election/leader",
        ] {
            let kind = kind("POST", prefix + call)
            #expect(
                !kind.call.isWrite && kind.call.repeats == .always && !kind.streams && !kind.call.isMemberSpecific,
                "\(prefix)\(call)")
        }
    }

    /// A transaction that only reads cannot be told from others without its body, and counts as a write.
    @Test func whateverElseIsPostedIsAWrite() {
        let calls = [
            "kv/put", "kv/deleterange", "kv/txn", "kv/compaction", "lease/grant", "lease/revoke", "cluster/member/add", "new/one",
        ]
        for call in calls {
            let kind = kind("POST", "/v3/" + call)
            #expect(kind.call.isWrite && kind.call.repeats == .ifNeverProcessed && !kind.call.isMemberSpecific, "\(call)")
        }
        #expect(kind("POST", "/nothing/of/etcd").call.isWrite)
    }

    @Test(arguments: [
        (#"{"success":[{"requestRange":{"key":"YQ=="}}]}"#, "", false), (#"{"failure":[{"request_put":{}}]}"#, "", true),
        (#"{"Success":[{"request_put":{}}]}"#, "", true),
        (#"{"success":[{"request_txn":{"success":[{"RequestPut":{}}]}}]}"#, "", true),
        (#"{"success":[{"request_put":{}}],"success":[]}"#, "", true), ("{}", "success=x", true), ("{", "", true),
        ("{}{}", "", true),
    ])
    func aTransactionIsAReadOnlyIfNoGatewayCouldFindAWrite(body: String, query: String, isWrite: Bool) {
        var kind = kind("POST", "/v3/kv/txn", query)
        Array(body.utf8).withUnsafeBytes { kind.inspect($0) }
        #expect(kind.call.isWrite == isWrite && (kind.call.repeats == .always) != isWrite)
    }

    @Test func whatSpeaksOfOneMemberDoesNotMove() {
        for (call, isWrite) in [("status", false), ("hash", false), ("snapshot", false), ("defragment", true), ("alarm", true)] {
            let kind = kind("POST", "/v3/maintenance/" + call)
            #expect(
                kind.call.isMemberSpecific && kind.call.repeats == .ifNeverProcessed && kind.call.isWrite == isWrite, "\(call)")
        }
    }

    @Test func streamsAreNotHeldBack() {
        for call in ["watch", "lease/keepalive", "maintenance/snapshot", "election/observe"] {
            #expect(kind("POST", "/v3/" + call).streams, "\(call)")
        }
        #expect(!kind("POST", "/v3/watch").call.isWrite)
    }

    @Test func pagesAreReads() {
        for path in ["/metrics", "/version", "/health", "/v3"] {
            #expect(
                kind("GET", path).call.repeats == .always && !kind("GET", path).call.isWrite && !kind("GET", path).isV2, "\(path)"
            )
        }
    }

    @Test func keysOfTheOldAPI() {
        let read = kind("GET", "/v2/keys/a", "quorum=true&wait=false")
        #expect(read.isV2 && !read.call.isWrite && read.call.repeats == .always && !read.streams)
        for query in ["wait=true", "recursive=true&wait=true&waitIndex=5", "wait=true&stream=true", "wait", "wait=1"] {
            let poll = kind("GET", "/v2/keys/a", query)
            #expect(poll.streams && !poll.call.isWrite && poll.call.repeats == .ifNeverProcessed, "\(query)")
        }
        for method in ["PUT", "POST", "DELETE"] {
            let write = kind(method, "/v2/keys/a")
            #expect(write.isV2 && write.call.isWrite && write.call.repeats == .ifNeverProcessed, "\(method)")
        }
    }
}
