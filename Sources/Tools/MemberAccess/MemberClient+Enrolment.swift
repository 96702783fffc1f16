import Addresses
import Bytes
import Enrolment
import TLS

/// The calls that a member with a `pki-dir` accepts from other members' hosts, on its client port.
extension MemberClient {
    /// From the first of the member's client URLs that responds.
    public func holders(at urls: [String], _ pki: PKIDirectory, listsConnected: Bool = false, timeout: Duration = .seconds(5))
        throws(EnrolmentError) -> HolderReport
    {
        try enrolment(pki.adminCredentials.settings, timeout).holders(from: urls, listsConnected: listsConnected)
    }

    /// nil for a member that is silent, and for etcd and earlier releases.
    public func report(at urls: [String], _ security: TLSClientSettings) -> MemberReport? {
        try? enrolment(security, .seconds(1)).report(from: urls)
    }

    /// Whether the member accepts enrolment with this CA, and so has its keys.
    public func acceptsEnrolment(at url: String, _ security: TLSClientSettings) -> Bool {
        (try? EnrolmentClient(security).send(.authorities, to: EndpointAddress(parsing: url))) != nil
    }

    public func rotation(at address: EndpointAddress, _ pki: PKIDirectory, listsUsers: Bool) throws(EnrolmentError)
        -> RotationReport
    {
        let client: EnrolmentClient = try enrolment(pki.adminCredentials.settings, .seconds(listsUsers ? 45 : 10))
        return try RotationReport(client.send(.rotation, .fields(["users": .bool(listsUsers)]), to: address))
    }

    /// The old CA could certify any server for the member's address, so the connection is pinned to the member's key.
    public func rotate(_ step: JSON, at member: RotationMember<EndpointAddress>, _ pki: PKIDirectory) throws(EnrolmentError) {
        var settings: TLSClientSettings = pki.adminCredentials.settings
        settings.allowedNames.keyHash = member.report.keyHash
        _ = try enrolment(settings, .seconds(45)).send(.rotate, step, to: member.address)
    }

    private func enrolment(_ security: TLSClientSettings, _ timeout: Duration) throws(EnrolmentError) -> EnrolmentClient {
        do { return try EnrolmentClient(security, timeout: timeout) } catch { throw EnrolmentError("\(error)") }
    }
}
