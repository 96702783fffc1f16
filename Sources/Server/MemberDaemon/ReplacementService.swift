import ClientAPI
import HTTP
import LinuxHost
import Member
import NIOCore
import Raft
import Records

/// The peer route of a `SelfReplacement`. The request's ticket has to be confirmed at the peer URLs that the successor is to get, so a
/// clone at another address changes nothing.
struct ReplacementService {
    /// `POST`, with a ticket and a `ReplacementRecord`.
    static let path: String = "/quorate/replace"
    fileprivate static let checkQuery: String = "check"

    let member: LoopMember
    let network: PeerNetwork

    func respond(to exchange: HTTPExchange) {
        guard let record = ReplacementRecord(decodingJSON: exchange.request.body),
            let ticket = exchange.request.first(PeerDigest.ticketField)
        else { return exchange.respond(status: 400, text: "missing record or ticket\n") }
        let isCheck: Bool = exchange.request.query == Self.checkQuery
        let successor: MemberID = MemberIdentity.memberID(
            peerURLs: record.peerURLs, clusterToken: "", unixSeconds: SystemClock.wallSeconds())
        let address = MemberRecord(id: record.oldID, peerURLs: record.peerURLs)
        network.confirms(ticket: ticket, address).assumeIsolated().whenSuccess { isConfirmed in
            guard isConfirmed else {
                return exchange.respond(
                    status: 403, text: "it does not reach this process at \(record.peerURLs.joined(separator: ","))")
            }
            member.submit(.replace(record, successor: isCheck ? nil : successor)) { answer in
                switch ReplacementResponse(answer) {
                case .added(let id): exchange.respond(status: 200, text: MemberIdentity.text(id))
                case .proceed: exchange.respond(status: 202)
                case .deferred(let reason): exchange.respond(status: 409, text: reason)
                case .refused(let reason): exchange.respond(status: 412, text: reason)
                case .unavailable(let reason): exchange.respond(status: 503, text: reason)
                }
            }
            member.endBurst()
        }
    }
}

extension PeerNetwork {
    /// It blocks.
    func requestReplacement(_ record: ReplacementRecord, from member: MemberRecord, isCheck: Bool, ticket: String)
        -> ReplacementResponse
    {
        let response: HTTPResponse
        do {
            // A silent host must not get the long timeout.
            _ = try version(of: member).wait()
            response = try request(
                "POST", ReplacementService.path + (isCheck ? "?" + ReplacementService.checkQuery : ""), to: member,
                [.clusterID(record.cluster), HTTPField(PeerDigest.ticketField, ticket)], body: record.json, timeout: .seconds(30)
            ).wait()
        } catch { return .unavailable("\(member.label): \(error)") }
        let text = String(decoding: response.body.prefix(200).prefix { $0 != 10 }, as: UTF8.self)
        switch (response.status, MemberIdentity.parse(text)) {
        case (200, let id?): return .added(id)
        case (202, _): return .proceed
        case (404, _):
            return .unavailable(
                "\(member.label): it does not support auto-replace; stop this member and see runbook/damaged-wal.md")
        case (409, _): return .deferred(text)
        case (412, _): return .refused(text)
        default: return .unavailable("\(member.label): \(text)")
        }
    }
}
