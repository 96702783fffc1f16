import Glibc
import LinuxHost
import Testing

/// Each in a process of its own, which ends as it would without a report.
struct CrashReportTests {
    #if arch(arm64)
        private static let trap = (number: SIGTRAP, name: "SIGTRAP")
    #else
        private static let trap = (number: SIGILL, name: "SIGILL")
    #endif

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

    @Test func aFailedCheckIsReportedWithItsPlace() async throws {
        let end = await #expect(processExitsWith: .signal(Self.trap.number), observing: [\.standardErrorContent]) {
            CrashReport(program: "name", version: "1.2.3").install()
            let thread = DaemonThread.start("worker") { TestHooks.make(.check) }
            thread.join()
        }
        let lines = Self.text(try #require(end).standardErrorContent).split(separator: "\n")
        let line = try #require(lines.first { $0.hasPrefix("{\"level\":\"fatal\",\"ts\":\"20") })
        for part in [
            "\"msg\":\"the process crashed\",\"signal\":\"\(Self.trap.name)\",\"cause\":\"a runtime check failed\",\"thread\":\"worker\"",
            "\"version\":\"1.2.3\"", "TestHooks",
        ] {
            #expect(line.contains(part), "\(line)")
        }
        #expect(line.hasSuffix("\"]}"))
        // What Swift says itself in a debug build stays.
        #expect(lines.contains { $0.contains("Precondition failed: a test asked for this") })
    }

    @Test func aStackThatIsUsedUpIsReported() async throws {
        let end = await #expect(processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]) {
            CrashReport(form: .console, program: "name", version: "1").install()
            DaemonThread.start("worker") { TestHooks.make(.stack) }.join()
        }
        let text = Self.text(try #require(end).standardErrorContent)
        #expect(text.contains("\tfatal\t"))
        #expect(
            text.contains("\tthe process crashed\t{\"signal\": \"SIGSEGV\", \"cause\": \"stack overflow\""),
            "\(text)")
    }

    @Test func memoryThatIsNotThereAndGivingUpAreReported() async throws {
        let memory = await #expect(processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]) {
            CrashReport(program: "name", version: "1").install()
            installSIGBUSHandler()
            TestHooks.make(.memory)
        }
        #expect(Self.text(try #require(memory).standardErrorContent).contains("\"address\":\"0x1000\""))
        let abortion = await #expect(processExitsWith: .signal(SIGABRT), observing: [\.standardErrorContent]) {
            CrashReport(program: "name", version: "1").install()
            TestHooks.make(.abort)
        }
        #expect(Self.text(try #require(abortion).standardErrorContent).contains("\"cause\":\"the program aborted\""))
    }

    /// There the unwinder finds nothing to go on with, or faults itself.
    @Test func aJumpToNowhereIsReported() async throws {
        let end = await #expect(processExitsWith: .signal(SIGSEGV), observing: [\.standardErrorContent]) {
            CrashReport(program: "name", version: "1").install()
            unsafeBitCast(UInt(0x1234), to: (@convention(c) () -> Void).self)()
        }
        #expect(Self.text(try #require(end).standardErrorContent).contains("\"backtrace\":[\"0x1234\""))
    }

    @Test func whatWasIgnoredStaysIgnored() async {
        await #expect(processExitsWith: .exitCode(7)) {
            signal(SIGABRT, SIG_IGN)
            CrashReport(program: "name", version: "1").install()
            kill(getpid(), SIGABRT)
            exit(7)
        }
    }
}
