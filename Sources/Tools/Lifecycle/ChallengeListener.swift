import Enrolment
import HTTP

/// Responds on the peer address during a join, so that the cluster can test that it reaches this host.
enum ChallengeListener {
    static func serving<Value>(_ challenge: String, host: String, port: UInt16, during body: () throws -> Value) throws -> Value {
        let server = try TemporaryServer(host: host, port: port) { exchange in
            guard exchange.request.path == MemberJoinRequest.challengePath else { return exchange.respond(status: 404) }
            exchange.respond(status: 200, text: challenge)
        }
        defer { server.close() }
        return try body()
    }
}
