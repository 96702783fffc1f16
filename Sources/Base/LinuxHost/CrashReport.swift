import CLinux
import Glibc
import Host
import Synchronization

/// A last line in the log, and systemd's status, when a fault ends the process: a failed check of the program's own, memory that is not there,
/// a stack that is used up, or a signal such as the one systemd's watchdog sends. Then the signal does what it does without a handler, so that
/// exit status and core dump are the same.
public struct CrashReport: Sendable {
    /// As the log's other lines have it.
    public enum Form: Sendable { case json, console }

    public var form: Form
    /// What the program is called in its log.
    public var program: String
    public var version: String
    /// Files of the log. Standard error gets the line in any case.
    public var files: [String]
    public var goesToStandardOutput: Bool
    public var goesToJournal: Bool

    public init(
        form: Form = .json, program: String, version: String, files: [String] = [], goesToStandardOutput: Bool = false,
        goesToJournal: Bool = false
    ) {
        self.form = form
        self.program = program
        self.version = version
        self.files = files
        self.goesToStandardOutput = goesToStandardOutput
        self.goesToJournal = goesToJournal
    }

    /// A SIGABRT from another process at that time or later is reported as the watchdog's, and not as a crash.
    public static func expectWatchdog(at time: Instant) { watchdogDeadline.store(time.nanoseconds, ordering: .relaxed) }

    /// From now on faults are reported. To be called once, on the main thread; other threads call ``SignalStack/prepare()``.
    public func install() {
        SignalStack.prepare()
        let fresh = UnsafeMutablePointer<PreparedReport>.allocate(capacity: 1)
        fresh.initialize(to: PreparedReport(self))
        prepared.store(UInt(bitPattern: fresh), ordering: .sequentiallyConsistent)
        for signal in PreparedReport.signals {
            var action = sigaction()
            action.__sigaction_handler.sa_sigaction = { reportCrash($0, $1, $2) }
            action.sa_flags = SA_SIGINFO | SA_ONSTACK
            sigfillset(&action.sa_mask)
            sigdelset(&action.sa_mask, SIGALRM)
            // Swift's own printer of backtraces, which is there where its tools are installed, is replaced: it changes the exit status.
            var before = sigaction()
            sigaction(signal, &action, &before)
            if before.isIgnored { sigaction(signal, &before, nil) }
        }
    }
}

/// The address of a ``PreparedReport`` that is never freed, as a signal may come at any moment.
private let prepared = Atomic<UInt>(0)

/// Nanoseconds of the monotonic clock.
private let watchdogDeadline = Atomic<UInt64>(.max)

/// The thread that reports; 0 before the first fault.
private let reporter = Atomic<UInt>(0)

/// What a handler finds ready: C strings, addresses and memory.
private struct PreparedReport {
    static let signals = [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT]
    /// What a pipe takes in one piece.
    static let lineLimit = 4_096

    let isJSON: Bool
    let program: UnsafePointer<CChar>
    let version: UnsafePointer<CChar>
    let files: UnsafeMutablePointer<UnsafePointer<CChar>?>
    let goesToStandardOutput: Bool
    let journal: DatagramAddress?
    let systemd: DatagramAddress?
    let trace = CrashTrace()
    var fault = Fault()
    let text = UnsafeMutablePointer<UInt8>.allocate(capacity: Self.lineLimit)

    init(_ report: CrashReport) {
        isJSON = report.form == .json
        program = Self.copy(report.program)
        version = Self.copy(report.version)
        files = .allocate(capacity: report.files.count + 1)
        files.initialize(repeating: nil, count: report.files.count + 1)
        for (index, path) in report.files.enumerated() { files[index] = Self.copy(path) }
        goesToStandardOutput = report.goesToStandardOutput
        journal = report.goesToJournal ? DatagramAddress("/run/systemd/journal/socket") : nil
        systemd = getenv("NOTIFY_SOCKET").flatMap { DatagramAddress(String(cString: $0)) }
        text.initialize(repeating: 0, count: Self.lineLimit)
    }

    private static func copy(_ text: String) -> UnsafePointer<CChar> {
        text.withCString { source in
            let copy = UnsafeMutablePointer<CChar>.allocate(capacity: strlen(source) + 1)
            strcpy(copy, source)
            return UnsafePointer(copy)
        }
    }
}

/// Runs on the thread that crashed, on its ``SignalStack`` if it has one, in the middle of anything. It uses what was prepared, and calls what
/// is async-signal-safe, or is with what has been loaded by then: the unwinder. Should that fault, this is called a second time.
func reportCrash(_ signal: Int32, _ facts: UnsafeMutablePointer<siginfo_t>?, _ context: UnsafeMutableRawPointer?) {
    guard let report = UnsafeMutablePointer<PreparedReport>(bitPattern: prepared.load(ordering: .acquiring)) else {
        setStandardAction(signal)
        raise(signal)
        return
    }
    let thread = UInt(pthread_self())
    let (isFirst, other) = reporter.compareExchange(expected: 0, desired: thread, ordering: .relaxed)
    // The thread that reports ends them all.
    while !isFirst, other != thread { pause() }
    if isFirst {
        // Whatever hangs from here on, the process ends.
        alarm(10)
        report.pointee.fault.note(signal, facts, context)
        blockFaults(false)
        report.pointee.trace.collect(context)
        report.pointee.trace.findNames()
    }
    blockFaults(true)
    report.pointee.tell()
    alarm(0)
    let first = report.pointee.fault
    setStandardAction(first.signal)
    // Taken when this handler returns, so that a core dump shows the fault's own place.
    if clinux_repeat_signal(first.signal, first.facts) != 0 { raise(first.signal) }
    if !isFirst { blockFaults(false) }
}

private func setStandardAction(_ signal: Int32) {
    var standard = sigaction()
    standard.__sigaction_handler.sa_handler = SIG_DFL
    sigaction(signal, &standard, nil)
}

private func blockFaults(_ areBlocked: Bool) {
    var set = sigset_t()
    sigemptyset(&set)
    sigaddset(&set, SIGILL)
    sigaddset(&set, SIGTRAP)
    sigaddset(&set, SIGSEGV)
    sigaddset(&set, SIGBUS)
    sigaddset(&set, SIGFPE)
    sigaddset(&set, SIGABRT)
    pthread_sigmask(areBlocked ? SIG_BLOCK : SIG_UNBLOCK, &set, nil)
}

/// The first fault.
private struct Fault {
    private(set) var signal: Int32 = 0
    let facts = UnsafeMutablePointer<siginfo_t>.allocate(capacity: 1)
    private var isStackUsedUp = false
    private(set) var isWatchdog: Bool = false

    init() { facts.initialize(to: siginfo_t()) }

    mutating func note(_ signal: Int32, _ facts: UnsafeMutablePointer<siginfo_t>?, _ context: UnsafeMutableRawPointer?) {
        self.signal = signal
        if let facts { self.facts.pointee = facts.pointee }
        isWatchdog = signal == SIGABRT && !isOwn && SystemClock.now().nanoseconds >= watchdogDeadline.load(ordering: .relaxed)
        guard signal == SIGSEGV, let context, isOwn else { return }
        // The guard page lies right below what is in use; a function with large variables reaches further down.
        // The stack pointer may already be below the guard, which is 64 KiB on arm64.
        let distance = CrashTrace.stackPointer(of: context) &+ 65_536 &- address
        isStackUsedUp = distance < 1 << 20
    }

    /// Codes up to 0 mean that a process sent the signal; its own does with `abort`.
    var isOwn: Bool { facts.pointee.si_code > 0 || sender == UInt(getpid()) }
    var address: UInt { UInt(bitPattern: facts.pointee._sifields._sigfault.si_addr) }
    var sender: UInt { UInt(max(0, facts.pointee._sifields._kill.si_pid)) }

    var name: StaticString {
        switch signal {
        case SIGILL: "SIGILL"
        case SIGTRAP: "SIGTRAP"
        case SIGSEGV: "SIGSEGV"
        case SIGBUS: "SIGBUS"
        case SIGFPE: "SIGFPE"
        default: "SIGABRT"
        }
    }

    var cause: StaticString {
        if isWatchdog { return "systemd's watchdog found no progress; check the disk and the load of this host" }
        if !isOwn { return "another process sent the signal" }
        if isStackUsedUp { return "stack overflow" }
        return switch signal {
        // What Swift makes of an overflow, a subscript out of bounds, a nil that is unwrapped.
        case SIGILL, SIGTRAP: "a runtime check failed"
        case SIGSEGV, SIGBUS: "invalid memory access"
        case SIGFPE: "arithmetic exception"
        default: "the program aborted"
        }
    }
}

extension PreparedReport {
    func tell() {
        // What other threads have logged by now goes first.
        var moment = timespec(tv_sec: 0, tv_nsec: 20_000_000)
        nanosleep(&moment, nil)
        var line = CrashLine(text, capacity: Self.lineLimit)
        write(into: &line)
        line.write(to: STDERR_FILENO)
        if goesToStandardOutput { line.write(to: STDOUT_FILENO) }
        // Where all descriptors are in use, this one is not needed any more.
        close(STDIN_FILENO)
        var index = 0
        while let path = files[index] {
            let file = open(path, O_WRONLY | O_APPEND | O_CLOEXEC)
            if file >= 0 {
                line.write(to: file)
                close(file)
            }
            index += 1
        }
        if let journal {
            line = CrashLine(text, capacity: Self.lineLimit)
            line.append("PRIORITY=2\nSYSLOG_IDENTIFIER=")
            line.append(program, limit: 40)
            line.append("\nMESSAGE=")
            write(into: &line)
            line.send(to: journal.address, journal.length)
        }
        // The last status line names what has stopped responding.
        if let systemd, !fault.isWatchdog {
            line = CrashLine(text, capacity: Self.lineLimit)
            line.append("STATUS=crashed by ")
            writeSummary(into: &line)
            line.send(to: systemd.address, systemd.length)
        }
    }

    /// `SIGILL at quorate+0x1a2b3c: a check in the program failed`
    private func writeSummary(into line: inout CrashLine) {
        line.append(fault.name)
        if trace.count > 0 {
            line.append(" at ")
            trace.write(0, program: program, into: &line)
        }
        line.append(": ")
        line.append(fault.cause)
    }

    private func write(into line: inout CrashLine) {
        let isJSON = isJSON
        if isJSON { line.append("{\"level\":\"fatal\",\"ts\":\"") }
        line.appendTime()
        line.append(isJSON ? "\",\"caller\":\"" : "\tfatal\t")
        line.append("LinuxHost/CrashReport.swift:")
        line.append(UInt(#line))
        line.append(isJSON ? "\",\"msg\":\"the process crashed\"," : "\tthe process crashed\t{")
        field("signal", first: true, &line)
        line.append(fault.name)
        field("cause", &line)
        line.append(fault.cause)
        if fault.isOwn {
            if fault.signal == SIGSEGV || fault.signal == SIGBUS {
                field("address", &line)
                line.append("0x")
                line.append(fault.address, radix: 16)
            }
        } else {
            field("sender", &line)
            line.append(fault.sender)
        }
        field("thread", &line)
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 16) { name in
            guard let start = name.baseAddress else { return }
            start.initialize(repeating: 0, count: 16)
            clinux_thread_name(start)
            line.append(start, limit: 16)
        }
        field("version", &line)
        line.append(version, limit: 40)
        field("build-id", &line)
        CrashTrace.writeBuildID(into: &line)
        line.append(isJSON ? "\",\"backtrace\":[" : "\", \"backtrace\": [")
        writeBacktrace(into: &line)
        line.append("]}\n")
    }

    /// As many places as fit with what ends the line.
    private func writeBacktrace(into line: inout CrashLine) {
        var index = 0
        while index < trace.count {
            let length = line.count
            line.append(index == 0 ? "\"" : isJSON ? ",\"" : ", \"")
            trace.write(index, program: program, into: &line)
            line.append("\"")
            if line.room < 4 { return line.cut(to: length) }
            index += 1
        }
    }

    private func field(_ name: StaticString, first: Bool = false, _ line: inout CrashLine) {
        if !first { line.append(isJSON ? "\"," : "\", ") }
        line.append("\"")
        line.append(name)
        line.append(isJSON ? "\":\"" : "\": \"")
    }
}
