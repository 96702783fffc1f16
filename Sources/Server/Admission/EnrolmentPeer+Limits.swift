import Enrolment
import TLS

extension EnrolmentPeer {
    var isMember: Bool { rejection == nil && certificate.organization == Holder.memberOrganization }

    /// Only members send long requests: the proxies of a rotation.
    public var maximumRequestBytes: Int { isMember ? 1 << 20 : 4 << 10 }

    /// What its requests are counted by. Many hosts can share an address, but anybody can make up a key that no CA has certified.
    /// - Parameter remote: its address and port.
    func source(at remote: String) -> String {
        rejection == nil || isOnlyOutOfDate ? keyText : String(remote[..<(remote.lastIndex(of: ":") ?? remote.endIndex)])
    }
}
