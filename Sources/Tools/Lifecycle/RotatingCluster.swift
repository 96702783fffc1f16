import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import MemberAccess

/// Connects `quorate cert rotate-ca` to the members.
struct RotatingCluster: RotationEnvironment {
    typealias Member = RotationMember<EndpointAddress>

    let pki: PKIDirectory
    private let socket: MemberClient
    private let timeout: Int64

    init(_ layout: HostLayout, timeout: Int64) throws {
        let configuration: MemberConfiguration = try layout.managedMember()
        pki = PKIDirectory(configuration.pkiDirectory)
        guard pki.issuesCertificates else {
            throw CommandFailure("\(pki.path) has no CA key: this cluster's certificates come from your own CA")
        }
        socket = layout.socket(of: configuration)
        self.timeout = timeout
    }

    /// For a plan, which does not wait for a member that is down.
    func survey() throws -> [Member] {
        try retry {
            do { return try members(listsUsers: true) } catch let error as EnrolmentError where error.kind == .unreachable {
                throw CommandFailure(error.description)
            }
        }
    }

    func members(listsUsers: Bool) throws -> [Member] {
        guard let list = try socket.members() else {
            throw EnrolmentError("this host's member is not running: start it", .unreachable)
        }
        return try list.members.sorted { $0.id < $1.id }.map { entry in
            var failure: EnrolmentError = EnrolmentError("it has no https client URL yet", .unreachable)
            for address in entry.clientURLs.compactMap({ try? EndpointAddress(parsing: $0) }) where address.scheme == .https {
                do throws(EnrolmentError) {
                    return Member(
                        name: entry.label, address: address, report: try socket.rotation(at: address, pki, listsUsers: listsUsers)
                    )
                } catch { failure = error }
            }
            let remedy: String =
                failure.suggestsOlderMember
                ? ": " + EnrolmentError.olderMemberRemedy
                : failure.kind == .unreachable
                    ? ": start it, or remove it with quorate leave \(entry.label) and join it with a token afterwards" : ""
            throw EnrolmentError("\(entry.label) cannot take part (\(failure))\(remedy)", failure.kind)
        }
    }

    func send(_ request: JSON, to member: Member) throws(EnrolmentError) { try socket.rotate(request, at: member, pki) }

    func retry<Value>(_ attempt: () throws -> Value) throws -> Value { try Progress.retry(seconds: timeout, attempt) }

    func asOwner<Value>(_ body: () throws -> Value) throws -> Value { try HostLayout.asOwner(of: pki.path, body) }

    func done(_ step: String) { Progress.done(step) }
}
