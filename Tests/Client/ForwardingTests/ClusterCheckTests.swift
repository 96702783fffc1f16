import Balancing
import EtcdAPI
import Forwarding
import Testing

@Suite struct ClusterCheckTests {
    @Test(arguments: [
        ([ClusterCheck.Response.cluster(1)], ClusterCheck.Step.admit), ([.cluster(2)], .otherCluster),
        ([.refused], .send(.emptyTransaction)), ([.refused, .cluster(2)], .otherCluster),
        ([.refused, .failed], .send(.heartbeat)),
        ([.refused, .failed, .cluster(1)], .admit), ([.failed, .refused, .refused], .notReady),
        ([.refused, .refused, .refused], .admit),
    ])
    func aConnectionIsAdmittedByItsOwnResponses(responses: [ClusterCheck.Response], last: ClusterCheck.Step) {
        var check = ClusterCheck(isGRPC: true)
        #expect(responses.map { check.received($0, ClusterRule(served: 1)) }.last == last)
    }

    @Test func aReplacedClusterIsRefusedBeforeAnotherIsChosen() {
        let rule = ClusterRule(served: nil, replaced: [1])
        #expect(!rule.admits(1) && rule.admits(2))
    }

    @Test(
        arguments: [
            (200, nil, #"{"header":{"cluster_id":"18446744073709551615"}}"#, ClusterCheck.Response.cluster(.max)),
            (200, "c1", #"{"members":[]}"#, .cluster(0xc1)), (404, nil, "404 page not found", .refused),
            (400, nil, #"{"code":3,"message":"etcdserver: user name is empty"}"#, .refused),
            (400, nil, #"{"code":9,"message":"etcdserver: rpc not supported for learner"}"#, .failed),
            (503, nil, "starting", .failed),
            (429, nil, "", .failed), (500, nil, "", .failed),
        ] as [(Int, String?, String, ClusterCheck.Response)])
    func responsesOverHTTPAreClassified(status: Int, field: String?, body: String, expected: ClusterCheck.Response) {
        #expect(ClusterCheck.Response(status: status, clusterField: field, body: Array(body.utf8)) == expected)
    }
}
