import ClientAPI
import HTTP
import LinuxHost
import Member
import NIOCore
import Raft
import Records

/// The peer routes by which a ``SeatRequest`` reaches the leader.
struct SeatService {
    /// `POST`, with the ticket and the `ReplacementRecord` of a `SelfReplacement`.
    static let replacementPath: String = "/quorate/replace"
    fileprivate static let checkQuery: String = "check"

    let member: LoopMember
    let network: PeerNetwork

    /// From a member that has verified the evidence.
    func forwarded(_ exchange: HTTPExchange) {
        guard let request = SeatRequest(decodingJSON: exchange.request.body) else {
            return exchange.respond(status: 412, text: "the leader cannot read the request")
        }
        submit(request, exchange)
    }

    /// The ticket has to be confirmed at the peer URLs that the successor is to get, so a clone at another address changes nothing.
    func replacement(_ exchange: HTTPExchange) {
        guard let record = ReplacementRecord(decodingJSON: exchange.request.body),
            let ticket = exchange.request.first(PeerDigest.ticketField)
        else { return exchange.respond(status: 400, text: "missing record or ticket\n") }
        let request: SeatRequest = record.seatRequest(.damagedLog, random: SystemRandom.number())
            .checking(exchange.request.query == Self.checkQuery)
        let address = MemberRecord(id: record.oldID, peerURLs: record.peerURLs)
        network.confirms(ticket: ticket, address).assumeIsolated().whenSuccess { isConfirmed in
            guard isConfirmed else {
                return exchange.respond(
                    status: 403, text: "it does not reach this process at \(record.peerURLs.joined(separator: ","))")
            }
            submit(request, exchange)
            member.endBurst()
        }
    }

    private func submit(_ request: SeatRequest, _ exchange: HTTPExchange) {
        member.submit(.seat(request)) { answer in
            let (status, text): (Int, String) = SeatResponse(answer).http
            exchange.respond(status: status, text: text)
        }
    }
}

extension PeerNetwork {
    /// It blocks.
    func requestReplacement(_ record: ReplacementRecord, from member: MemberRecord, isCheck: Bool, ticket: String) -> SeatResponse
    {
        let response: HTTPResponse
        do {
            // A silent host must not get the long timeout.
            _ = try version(of: member).wait()
            response = try request(
                "POST", SeatService.replacementPath + (isCheck ? "?" + SeatService.checkQuery : ""), to: member,
                [.clusterID(record.cluster), HTTPField(PeerDigest.ticketField, ticket)], body: record.json, timeout: .seconds(30)
            ).wait()
        } catch { return .unavailable("\(member.label): \(error)") }
        let result: SeatResponse = SeatResponse(status: response.status, body: response.body)
        guard case .unavailable(let reason) = result else { return result }
        let unsupported: String = "it does not support auto-replace; stop this member and see runbook/damaged-wal.md"
        return .unavailable("\(member.label): \(response.status == 404 ? unsupported : reason)")
    }
}
