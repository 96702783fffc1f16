import Bytes
import ClusterIdentity
import Enrolment
import Rebuild

/// The server's end of a request to ``EnrolmentRoute/secret``. It exists only if the client has proved its key in this session.
public struct SecretExchange {
    public let role: JoinToken.Role
    /// The client's public key, which need not be the cluster's.
    public let key: String
    /// nil if the client wants only a ``HostReport``.
    public let request: TokenRequest?
    private let binding: [UInt8]

    public init(_ body: JSON, proof: String?, binding: [UInt8]?) throws(EnrolmentError) {
        (role, key) = (body["member"]?.bool == true ? .member : .proxy, body.text(of: "key"))
        guard let proof, let binding,
            try ProofKey(publicKey: ProofKey.decode(key)).verifies(proof, of: .init(.request, role, binding: binding))
        else { throw EnrolmentError("the proof is not for this TLS session: no proxy may terminate TLS between the hosts") }
        (self.binding, request) = (binding, body["request"].flatMap(TokenRequest.init))
    }

    /// It has no proof, so the client takes it only as a reason to stop.
    public static func refusal(_ reason: String, cluster: UInt64) -> JSON {
        .fields(["refusal": .string(reason), "cluster": .id(cluster)])
    }

    /// From a host that waits for the others.
    public func response(_ report: HostReport, by secret: JoinSecret) -> JSON {
        guard key == (role == .member ? secret.own : secret.proxy).text else {
            return Self.refusal("that host has another secret", cluster: 0)
        }
        return response(report.json, by: secret.cluster)
    }

    /// From a member, whose policy has accepted ``key``. The content is not made unless the keys are authentic.
    public func response(by keys: PeerPolicy.Keys, _ pki: PKIDirectory, content: () throws -> JSON) throws -> JSON {
        let signer: ProofKey = try JoinSecret.unseal(keys, pki)
        return response(try content(), by: signer)
    }

    private func response(_ content: JSON, by signer: ProofKey) -> JSON {
        .fields(["proof": .string(signer.sign(.init(.response, role, binding: binding))), "content": content])
    }
}

/// The client's end.
extension JoinSecret {
    public func body(_ request: TokenRequest?) -> JSON {
        .fields(["member": .bool(role == .member), "key": .string(own.text), "request": request?.json])
    }

    public func proof(binding: [UInt8]) -> String { own.sign(.init(.request, role, binding: binding)) }

    /// Throws for a refusal, and unless the server has proved the members' secret in this session.
    public func content(of response: JSON, binding: [UInt8]?) throws(EnrolmentError) -> JSON {
        if let reason = response["refusal"]?.string { throw EnrolmentError(reason) }
        guard let binding, cluster.verifies(response.text(of: "proof"), of: .init(.response, role, binding: binding)) else {
            throw EnrolmentError("the server has not proved that it has the secret")
        }
        return response["content"] ?? .null
    }
}
