import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host
import LinuxHost
import NIOCore
import Telemetry

/// Passes one event loop's calls to whatever wants them: samples, the slow-request list, the audit log and traces. While none
/// does, a call costs a few comparisons. Confined to the loop.
public final class LoopActivity {
    struct Report: Sendable {
        let connections: Int
        let clients: [ClientRow]
        let prefixes: PrefixTally
        let users: UserTally
    }

    private struct Sample {
        let id: UInt64
        var prefixes: PrefixTally = PrefixTally()
        var users: UserTally = UserTally()
        /// What each watch stream had sent when the sample began. It keeps the streams, so that none is used for another call.
        let watchBytes: [ObjectIdentifier: (call: GRPCStream, sent: Int)]
    }

    /// A copy costs less time than parsing, and up to this length no more memory than the longest brief subject.
    private static let longestCopy: Int = 4 << 10

    private let hub: ActivityHub
    private let slowRequests: SlowRequests
    private let audit: AuditLog
    private let tracer: TraceExporter?
    private let clients: ClientTable
    private let eventLoop: any EventLoop
    private let isStalled: () -> Bool
    private let watchers: () -> [ObjectIdentifier: WatcherSummary]
    private let watchStreams: () -> [(call: GRPCStream, watchers: Int)]
    private var random: SeededRandom = SeededRandom(seed: SystemRandom.number())
    private var samples: [Sample] = []

    /// - Parameters:
    ///   - isStalled: whether the member is waiting for its disk.
    ///   - watchers: by connection.
    public init(
        _ hub: ActivityHub, _ clients: ClientTable, on eventLoop: any EventLoop,
        certificateName: @escaping (ConnectionInfo) -> String?, isStalled: @escaping () -> Bool,
        watchers: @escaping () -> [ObjectIdentifier: WatcherSummary],
        watchStreams: @escaping () -> [(call: GRPCStream, watchers: Int)]
    ) {
        self.watchStreams = watchStreams
        (self.hub, slowRequests, audit, tracer) = (hub, hub.slowRequests, hub.audit, hub.tracer)
        (self.clients, self.eventLoop, self.isStalled, self.watchers) = (clients, eventLoop, isStalled, watchers)
        clients.identify = { connection in
            ClientRow.Identity(
                user: connection.notes.userText, certificate: KeyText.escaped(Array((certificateName(connection) ?? "").utf8)))
        }
        hub.add(NIOLoopBound(self, eventLoop: eventLoop))
    }

    // MARK: Calls

    public func began(_ call: GRPCStream, _ procedure: Procedure) {
        guard let tracer, procedure.kind == .unary,
            let trace = TraceContext(
                traceparent: call.metadata("traceparent"), tracestate: call.metadata("tracestate"), rate: tracer.rate,
                random: { random.next() })
        else { return }
        call.madeNotes.trace = trace
    }

    /// - Parameter message: borrowed, and not kept.
    public func inspect(_ message: UnsafeRawBufferPointer, of call: GRPCStream) {
        let (isTransaction, isAudited): (Bool, Bool) = (call.method == Procedure.kvTxn.rawValue, audit.isOn)
        if isAudited || !samples.isEmpty, let procedure = Procedure(rawValue: call.method), procedure.isAudited {
            let notes: CallNotes = call.madeNotes
            notes.recordsOutcome = true
            if isTransaction {
                notes.unparsedTransaction = [UInt8](message)
            } else if isAudited {
                notes.audited = audit.subject(procedure, message)
            }
            return
        }
        // The summary has the beginning of each request, which holds the key of all but a transaction.
        guard isTransaction, message.count > GRPCCallSummary.headLimit else { return }
        if message.count <= Self.longestCopy {
            call.madeNotes.unparsedTransaction = [UInt8](message)
        } else {
            call.madeNotes.subject = RequestSubject(.kvTxn, message, .brief)
        }
    }

    public func ended(_ call: GRPCStream, _ procedure: Procedure, _ code: GRPCCode, nanoseconds: UInt64) {
        if audit.isOn { audit(call, procedure, code, nanoseconds) }
        if !samples.isEmpty { count(call, procedure, code, nanoseconds) }
        if let leftOut = slowRequests.admit(procedure, nanoseconds: nanoseconds) {
            slowRequests.record(
                finished(call, procedure, code, nanoseconds), startedAt: call.startedAt, subject(call, procedure),
                stages(call, nanoseconds), leftOut: leftOut)
        }
        if let tracer, let trace = call.existingNotes?.trace {
            tracer.record(
                finished(call, procedure, code, nanoseconds), trace, subject(call, procedure), stages(call, nanoseconds),
                random: { random.next() })
        }
    }

    /// The stream goes on, so its end would not tell.
    public func refusedWatch(_ call: GRPCStream, _ request: WatchCreateRequest, _ error: GRPCStatus) {
        guard audit.isOn else { return }
        var refused: FinishedCall = finished(call, .watch, error.code, 0)
        refused.error = error.message
        audit.record(refused, request.encoded().withBytes { audit.subject(.watch, $0) }, nil)
    }

    private func audit(_ call: GRPCStream, _ procedure: Procedure, _ code: GRPCCode, _ nanoseconds: UInt64) {
        guard procedure.isAudited || AuditLine.isRefusal(code) else { return }
        let (ended, notes) = (finished(call, procedure, code, nanoseconds), call.existingNotes)
        // A call may be refused before its message is read, and a stream's first message is not what was refused.
        let head: [UInt8] = procedure.kind == .bidirectional ? [] : call.summary.requestHead
        let (transaction, subject): ([UInt8]?, RequestSubject?) = (notes?.unparsedTransaction, notes?.audited)
        let record: (Result<WriteOutcome, EtcdError>?) -> Void = { [audit] outcome in
            if let transaction { return audit.record(ended, transaction: transaction, outcome) }
            audit.record(ended, subject ?? head.withBytes { audit.subject(procedure, $0) }, outcome)
        }
        guard let notes, notes.isPending else { return record(notes?.outcome) }
        // The client has gone, but its write may still be applied.
        notes.whenSettled = record
    }

    private static func tenant(of call: GRPCStream) -> String { call.summary.user.map(KeyText.name) ?? call.client?.tenant ?? "" }

    private func count(_ call: GRPCStream, _ procedure: Procedure, _ code: GRPCCode, _ nanoseconds: UInt64) {
        guard let connection = call.client else { return }
        var user: UserTally.Load = UserTally.Load()
        for (prefix, load) in prefixLoads(call, procedure, code, nanoseconds) {
            user.writes += load.writes
            user.writtenBytes += load.writtenBytes
            for position in samples.indices {
                samples[position].prefixes.add(load, prefix: prefix, address: connection.peerDescription, host: connection.host)
            }
        }
        // A stream's bytes may be older than the sample, and the tools that take samples leave themselves out.
        guard procedure.kind != .bidirectional, connection.notes.tag == 0 else { return }
        (user.requests, user.receivedBytes, user.sentBytes) = (1, call.summary.receivedBytes, call.summary.sentBytes)
        (user.refused, user.leases) = (code == .resourceExhausted ? 1 : 0, procedure == .leaseGrant && code == .ok ? 1 : 0)
        for position in samples.indices { samples[position].users.add(user, to: Self.tenant(of: call)) }
    }

    /// A call counts as the writes that it has executed, or else as one read.
    private func prefixLoads(_ call: GRPCStream, _ procedure: Procedure, _ code: GRPCCode, _ nanoseconds: UInt64) -> [[UInt8]:
        PrefixTally.Load]
    {
        guard [.kvRange, .kvRangeStream, .kvPut, .kvDeleteRange, .kvTxn].contains(procedure) else { return [:] }
        let operations: [RequestSubject.Operation] = subject(call, procedure).operations
        var loads: [[UInt8]: PrefixTally.Load] = [:]
        func add(_ write: RequestSubject.Operation) {
            let prefix: [UInt8] = KeyText.group(write.key, write.rangeEnd)
            loads[prefix, default: .init()].writes += 1
            // A put's value is missing from the summary if its key is long.
            let size: Int =
                write.valueSize ?? (procedure == .kvPut ? max(0, call.summary.receivedBytes - GRPCCallSummary.headLimit) : 0)
            loads[prefix]?.writtenBytes += write.key.count + min(size, call.summary.receivedBytes)
        }
        let outcome: WriteOutcome? = try? call.existingNotes?.outcome?.get()
        if let transaction = call.existingNotes?.unparsedTransaction, let outcome {
            RequestSubject.forEachWrite(of: transaction, outcome, add)
        } else if code == .ok, procedure == .kvPut || procedure == .kvDeleteRange && outcome?.number != 0 {
            operations.forEach(add)
        }
        guard loads.isEmpty, let read = operations.first(where: { $0.kind == .range }) ?? operations.first else { return loads }
        var load: PrefixTally.Load = .init()
        (load.reads, load.readBytes, load.readNanoseconds) = (
            1, call.summary.sentBytes, stages(call, nanoseconds).readNanoseconds
        )
        return [KeyText.group(read.key, read.rangeEnd): load]
    }

    private func subject(_ call: GRPCStream, _ procedure: Procedure) -> RequestSubject {
        if let message = call.existingNotes?.unparsedTransaction {
            return message.withBytes { RequestSubject(.kvTxn, $0, .brief) }
        }
        return call.existingNotes?.subject ?? call.summary.requestHead.withBytes { RequestSubject(procedure, $0, .full) }
    }

    private func stages(_ call: GRPCStream, _ nanoseconds: UInt64) -> Stages {
        let times: GRPCCallSummary.Times = call.summary.times
        return Stages(
            start: call.startedAt, end: call.startedAt &+ nanoseconds, times, call.existingNotes?.proposal,
            hashing: call.existingNotes?.hashing,
            isStalled: times.resumed == .max && isStalled())
    }

    private func finished(_ call: GRPCStream, _ procedure: Procedure, _ code: GRPCCode, _ nanoseconds: UInt64) -> FinishedCall {
        FinishedCall(
            procedure: procedure, end: .now(), nanoseconds: nanoseconds, address: call.peerDescription,
            user: call.summary.user.map(KeyText.name) ?? "",
            certificate: call.client.map(clients.identify)?.certificate ?? "", receivedBytes: call.summary.receivedBytes,
            sentBytes: call.summary.sentBytes, code: code, error: call.summary.error)
    }

    // MARK: Samples

    func beginSample(_ id: UInt64) {
        clients.beginSample(id)
        let sent = watchStreams().map { (ObjectIdentifier($0.call), ($0.call, $0.call.summary.sentBytes)) }
        samples.append(Sample(id: id, watchBytes: Dictionary(sent) { first, _ in first }))
    }

    func endSample(_ id: UInt64, limit: Int, tag: UInt64) -> Report {
        var sample: Sample = samples.firstIndex { $0.id == id }.map { samples.remove(at: $0) } ?? Sample(id: id, watchBytes: [:])
        for (call, watchers) in watchStreams() where watchers > 0 && (tag == 0 || call.client?.notes.tag != tag) {
            var load: UserTally.Load = UserTally.Load()
            (load.watchers, load.sentBytes) = (
                watchers, call.summary.sentBytes - (sample.watchBytes[ObjectIdentifier(call)]?.sent ?? 0)
            )
            sample.users.add(load, to: Self.tenant(of: call))
        }
        let (watchers, now) = (watchers(), eventLoop.now.uptimeNanoseconds)
        var hidden: Int = 0
        let rows: [ClientRow] = clients.endSample(id, limit: limit) { connection in
            guard tag == 0 || connection.notes.tag != tag else {
                hidden += 1
                return nil
            }
            return (watchers[ObjectIdentifier(connection)] ?? WatcherSummary()).fields + connection.notes.leaseFields(now: now)
        }
        return Report(connections: clients.count - hidden, clients: rows, prefixes: sample.prefixes, users: sample.users)
    }
}
