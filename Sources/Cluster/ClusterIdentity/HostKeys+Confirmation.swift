import Enrolment
import Glibc

extension HostKeys {
    /// In steps of 0.1 s. A member fetches a change within two seconds.
    private static let waitSteps: Int = 100

    /// After a revocation, waits until the running members enforce it. Returns a warning for each way in that remains.
    /// - Parameter pki: of the member that has revoked the keys.
    public func confirmRevocation(of label: String, by members: [(label: String, clientURLs: [String])], _ pki: PKIDirectory)
        -> [String]
    {
        let keys: Set<String> = revoked(of: label)
        var warnings: [String] = []
        if held[label] != nil {
            warnings.append(
                "a key of \(label) stays valid, because a member or a proxy still uses it: to shut out a proxy, run quorate cert revoke"
            )
        } else if keys.isEmpty {
            warnings.append("no key of \(label) is known, so its certificates stay valid until you replace the CAs")
        }
        guard !keys.isEmpty, pki.issuesCertificates, let client = try? EnrolmentClient(pki, timeout: .seconds(2)) else {
            return warnings
        }
        return warnings
            + members.filter { !Self.awaitEnforcement(of: keys, at: $0.clientURLs, client) }.map {
                "\($0.label) still accepts the keys of \(label): it may run etcd or an earlier release"
            }
    }

    /// True also for a member that is down, which fetches the keys when it starts.
    private static func awaitEnforcement(of keys: Set<String>, at urls: [String], _ client: EnrolmentClient) -> Bool {
        for _ in 0..<waitSteps {
            do throws(EnrolmentError) {
                guard let enforced = try client.holders(from: urls).revokedKeys else { return false }
                if keys.isSubset(of: enforced) { return true }
            } catch {
                if error.kind != .busy { return error.kind == .unreachable && !error.suggestsOlderMember }
            }
            usleep(100_000)
        }
        return false
    }
}
