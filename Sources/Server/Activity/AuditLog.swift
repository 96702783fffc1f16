import Bytes
import Configuration
import EtcdAPI
import Synchronization
import Telemetry

/// The audit log's file and prefixes, which a reload can change. Lines that do not fit its queue are dropped, counted and marked.
public final class AuditLog: Sendable {
    private struct Destination {
        let file: RecordFile
        let settings: AuditSettings
        let prefixes: [[UInt8]]
    }

    private static let queueBytes: Int = 8 << 20
    private static let keysPerLine: Int = 256
    private static let keyBytesPerLine: Int = 256 << 10

    private let destination: Mutex<Destination?> = Mutex(nil)
    /// Spares each request the lock while there is no audit log.
    private let isOpen: Atomic<Bool> = Atomic(false)
    public let drops: Counter
    private let log: Log

    public init(_ registry: MetricsRegistry, _ log: Log) {
        self.log = log
        drops = registry.counter("quorate_server_audit_dropped_lines_total", "Lines that could not be written to the audit log.")
    }

    var isOn: Bool { isOpen.load(ordering: .relaxed) }

    /// Opens the file anew, even if it is the same. Returns why that failed; the previous settings then stay in force.
    public func open(_ settings: AuditSettings) -> String? {
        var fresh: Destination?
        if !settings.path.isEmpty {
            let rotation: LogFileRotation = LogFileRotation(
                maximumBytes: settings.maximumMegabytes << 20, maximumBackups: Int(clamping: settings.maximumBackups),
                maximumAgeDays: 0)
            do throws(LogProblem) {
                let file: RecordFile = try RecordFile(
                    path: settings.path, rotation: settings.maximumMegabytes > 0 ? rotation : nil, queueBytes: Self.queueBytes,
                    report: reporter(settings.path)
                ) { Self.line(.fields(["time": .string(WallTime.now().text), "dropped_lines": .integer($0)])) }
                fresh = Destination(file: file, settings: settings, prefixes: settings.prefixes.map(\.argumentBytes))
            } catch { return "--audit-log: \(error)" }
        }
        warnAboutPrefixes(settings)
        replace(with: fresh)
        return nil
    }

    public func close() { replace(with: nil) }

    /// Marks where recording begins, ends or gets other prefixes, so that a gap does not look like a time without writes.
    private func replace(with fresh: Destination?) {
        let old: Destination? = destination.withLock { current in
            let (before, after): (AuditSettings?, AuditSettings?) = (current?.settings, fresh?.settings)
            if let before, before.path != after?.path {
                current?.file.write(Self.mark("stopped", prefixes: []))
                log.info("stopped the audit log", ["path": .string(before.path)])
            }
            if let after, after.path != before?.path || after.prefixes != before?.prefixes {
                fresh?.file.write(Self.mark("started", prefixes: after.prefixes))
                log.info("started the audit log", ["path": .string(after.path), "prefixes": .strings(after.prefixes)])
            }
            isOpen.store(fresh != nil, ordering: .relaxed)
            return exchange(&current, with: fresh)
        }
        old?.file.close(within: .seconds(1), successor: fresh?.file)
    }

    /// Here and not with the configuration's notices, which a reload does not log.
    private func warnAboutPrefixes(_ settings: AuditSettings) {
        if settings.path.isEmpty, !settings.prefixes.isEmpty {
            log.warn(
                "setting has no effect",
                ["setting": .string("--audit-log-prefixes"), "reason": .string("--audit-log is not set")])
        }
        for prefix in settings.prefixes where prefix.contains(where: \.isWhitespace) {
            log.warn("an audit log prefix contains a space; separate prefixes with commas", ["prefix": .string(prefix)])
        }
    }

    private func reporter(_ path: String) -> @Sendable (RecordFile.Event) -> Void {
        let (failures, losses): (LinePace, LinePace) = (LinePace(every: .seconds(60)), LinePace(every: .seconds(60)))
        return { [log, drops] event in
            switch event {
            case .reopened: log.warn("the audit log was renamed or deleted; opened it again", ["path": .string(path)])
            case .failed(let reason):
                guard let repeated = failures.next() else { return }
                log.error("failed to write the audit log", ["error": .string(reason), "repeated": .uint(repeated)])
            case .dropped:
                drops.increment()
                guard let repeated = losses.next() else { return }
                log.warn("dropping audit log lines", ["path": .string(path), "repeated": .uint(repeated)])
            }
        }
    }

    /// The keys of the request that the prefixes select. Reads and compares cannot displace a transaction's writes.
    /// - Parameter message: borrowed, and not kept.
    func subject(_ procedure: Procedure, _ message: UnsafeRawBufferPointer) -> RequestSubject {
        let isSelected: (RequestSubject.Operation) -> Bool = selection
        return RequestSubject(procedure, message, procedure == .kvTxn ? .full : .wholeKeys) { operation, kept in
            (operation.isWrite || kept < 8) && isSelected(operation)
        }
    }

    private var selection: (RequestSubject.Operation) -> Bool {
        let prefixes: [[UInt8]] = destination.withLock { $0?.prefixes ?? [] }
        return { prefixes.isEmpty || prefixes.contains(where: $0.overlaps) }
    }

    func record(_ call: FinishedCall, _ subject: RequestSubject, _ outcome: Result<WriteOutcome, EtcdError>?) {
        if let json = AuditLine.json(call, subject, outcome) { write(Self.line(json)) }
    }

    /// Lists every write that a proposed transaction has or may have executed, in as many lines as that takes.
    func record(_ call: FinishedCall, transaction: [UInt8], _ outcome: Result<WriteOutcome, EtcdError>?) {
        let isSelected: (RequestSubject.Operation) -> Bool = selection
        var (writes, bytes): ([RequestSubject.Operation], Int) = ([], 0)
        if let outcome {
            RequestSubject.forEachWrite(of: transaction, try? outcome.get()) { write in
                guard isSelected(write) else { return }
                if writes.count == Self.keysPerLine || bytes >= Self.keyBytesPerLine {
                    record(call, RequestSubject(writes: writes), outcome)
                    (writes, bytes) = ([], 0)
                }
                writes.append(write)
                bytes += write.key.count + write.rangeEnd.count
            }
        }
        record(call, writes.isEmpty ? transaction.withBytes { subject(.kvTxn, $0) } : RequestSubject(writes: writes), outcome)
    }

    public func record(_ action: AuditedAction) { write(action.line(at: .now())) }

    /// Under the lock, so that a reload cannot close the file in between.
    private func write(_ line: [UInt8]) { destination.withLock { $0?.file.write(line) } }

    private static func mark(_ event: String, prefixes: [String]) -> [UInt8] {
        let listed: [JSON] = prefixes.map { .string(KeyText.escaped($0.argumentBytes)) }
        return line(
            .object(
                [JSON.Field("time", .string(WallTime.now().text)), JSON.Field("event", .string(event))]
                    + (listed.isEmpty ? [] : [JSON.Field("prefixes", .array(listed))])))
    }

    private static func line(_ json: JSON) -> [UInt8] { json.bytes(escaping: .minimal) + [UInt8(ascii: "\n")] }
}
