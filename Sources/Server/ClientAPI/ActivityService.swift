import Activity
import Bytes
import EtcdAPI
import GRPC
import Member
import NIOCore
import Records
import StateMachine
import Tenants

/// `quorate.Diagnostics/Activity`: takes a sample on all event loops, and responds with their report.
final class ActivityService: GRPCStreamHandler {
    private final class Sample {
        let id: UInt64
        let timer: Scheduled<Void>

        init(_ id: UInt64, _ timer: Scheduled<Void>) { (self.id, self.timer) = (id, timer) }
    }

    private let member: LoopMember
    private let hub: ActivityHub

    init(_ member: LoopMember, _ hub: ActivityHub) { (self.member, self.hub) = (member, hub) }

    // The parameter's type is the protocol's; the bytes are decoded at once.
    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: ActivityRequest
        do { request = try ActivityRequest(decoding: message) } catch { return stream.refuseMalformed(error) }
        guard request.sampleMilliseconds > 0 else { return respond(hub.slowRequests.report, on: stream) }
        stream.connection?.notes.tag = request.tag
        guard let id = hub.beginSample() else { return stream.refuse(.tooManyRequests) }
        let duration: Duration = min(.milliseconds(request.sampleMilliseconds), ActivityRequest.longestSample)
        let timer: Scheduled<Void> = member.eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(duration)) { [self] in
            stream.userData = nil
            hub.endSample(id, request, on: member.eventLoop).assumeIsolated().whenSuccess { [self] in respond($0, on: stream) }
        }
        stream.userData = Sample(id, timer)
    }

    func closed(_ stream: GRPCStream) {
        guard let sample = stream.userData as? Sample else { return }
        sample.timer.cancel()
        _ = hub.endSample(sample.id, ActivityRequest(sampleMilliseconds: 0, limit: 0, tag: 0), on: member.eventLoop)
    }

    private func respond(_ report: JSON, on stream: GRPCStream) {
        let status: MemberStatus = member.published.status
        let own: JSON = .fields([
            "member": .string(status.name(of: status.memberID)), "member_id": .string(MemberIdentity.text(status.memberID)),
            "limits": .array(member.limits?.uses.map(\.json) ?? []),
        ])
        stream.answer(ActivityResponse(report: JSON.object((own.object ?? []) + (report.object ?? [])).bytes()))
    }
}

extension CallNotes {
    func record(_ times: ProposalTimes) {
        proposal = Stages.Proposal(
            proposed: times.proposed.nanoseconds, syncing: UInt64(clamping: times.syncing.nanoseconds),
            committed: times.committed.nanoseconds)
    }

    func settle(_ answer: MemberAnswer) {
        switch answer {
        case .applied(.response(let bytes)): settle(.success(bytes))
        case .applied(.deferred(let response)): settle(.success(response.skeleton))
        case .applied(.refused(let error)), .refused(let error): settle(.failure(error))
        default: settle(.success([]))
        }
    }
}
