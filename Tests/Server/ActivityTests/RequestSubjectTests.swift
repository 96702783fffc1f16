import Activity
import Bytes
import EtcdAPI
import Host
import Testing

@Suite struct RequestSubjectTests {
    private func subject(_ procedure: Procedure, _ bytes: [UInt8], _ limits: RequestSubject.Limits = .full) -> RequestSubject {
        bytes.withBytes { RequestSubject(procedure, $0, limits) }
    }

    private func put(_ key: String) -> RequestOp {
        RequestOp(request: .requestPut(PutRequest(key: Array(key.utf8), value: Array("SECRET".utf8))))
    }

    private var nested: TxnRequest {
        let compare = Compare(target: .value, key: Array("c".utf8), targetUnion: .value(Array("SECRET".utf8)))
        let inner = RequestOp(request: .requestTxn(TxnRequest(success: [put("inner")])))
        return TxnRequest(compare: [compare], success: [put("a")], failure: [inner])
    }

    @Test func aNestedOperationBelongsToTheOutermostBranch() {
        #expect(
            subject(.kvTxn, nested.encoded()).text
                == #"compare:<key:"c"> success:<put:<key:"a" value_size:6>> failure:<put:<key:"inner" value_size:6>>"#)
    }

    @Test func noBeginningOfARequestShowsAValueOrPassword() {
        let requests: [(Procedure, [UInt8])] = [
            (.kvTxn, nested.encoded()), (.authenticate, AuthenticateRequest(name: "user", password: "SECRET").encoded()),
            (.authUserAdd, AuthUserAddRequest(name: "user", password: "SECRET", hashedPassword: "SECRET").encoded()),
            (.electionCampaign, CampaignRequest(name: Array("n".utf8), value: Array("SECRET".utf8)).encoded()),
        ]
        for (procedure, bytes) in requests {
            #expect(!subject(procedure, bytes).text.isEmpty)
            for length in 0...bytes.count { #expect(!subject(procedure, Array(bytes.prefix(length))).text.utf8.contains(83)) }
        }
    }

    @Test func whatIsKeptIsBounded() {
        let request = TxnRequest(success: (0..<20).map { put(String(repeating: "k", count: 5_000) + "\($0)") })
        let brief = subject(.kvTxn, request.encoded(), .brief)
        #expect(brief.operations.map(\.key.count) == Array(repeating: 256, count: 8) && brief.omitted == 12)
    }

    @Test(arguments: UInt64(1)...4)
    func damagedRequestsStayWithinTheLimits(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for _ in 0..<100 {
            var bytes = nested.encoded()
            for _ in 0..<3 { bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random) }
            for procedure in Procedure.allCases { #expect(subject(procedure, bytes, .brief).operations.count <= 8) }
        }
    }

    @Test(arguments: [
        ("/registry/pods/default/web", "", "/registry/pods/default/"), ("/registry/minions/node1", "", "/registry/minions/"),
        ("/registry/example.com/widgets/team/one", "", "/registry/example.com/widgets/team/"),
        ("/registry/services/specs/team/one", "", "/registry/services/specs/team/"),
        ("/registry/pods/", "/registry/pods0", "/registry/pods/"),
        ("/registry/pods/default/web\0", "/registry/pods0", "/registry/pods/"), ("/a/b/c/d", "", "/a/b/"), ("key123", "", "key"),
        ("/a/x", "/a/z", "/a/"), ("/a/x", "\0", ""), ("", "", ""),
    ])
    func keysAreGrouped(key: String, end: String, group: String) {
        #expect(KeyText.group(Array(key.utf8), Array(end.utf8)) == Array(group.utf8))
    }
}
