import CommandLine
import Glibc
import LinuxHost

/// Runs another program with this one's standard streams, and waits for it.
public enum ChildProcess {
    /// - Parameter environment: added to this program's own.
    /// - Returns: its exit code; 128 and the signal's number where a signal ended it.
    public static func run(_ words: [String], environment: [(name: String, value: String)]) throws(CommandFailure) -> Int32 {
        wait(for: try start(words, environment))
    }

    /// Runs it without messages, and reads what it prints.
    /// - Parameter limit: only this many of the last bytes are kept.
    public static func output(_ words: [String], limit: Int = .max) throws(CommandFailure) -> (exitCode: Int32, text: String) {
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw CommandFailure("pipe: \(String(cString: strerror(errno)))") }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(ends[0]) }
        let process: pid_t
        do throws(CommandFailure) { process = try start(words, [], output: ends[1]) } catch {
            close(ends[1])
            throw error
        }
        close(ends[1])
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4096)
        while true {
            let count = read(ends[0], &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            bytes += buffer[..<count]
            if bytes.count / 2 > limit { bytes.removeFirst(bytes.count - limit) }
        }
        return (wait(for: process), String(decoding: bytes.suffix(limit), as: UTF8.self))
    }

    public static func wait(for process: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0 {
            // A status that is unknown must not pass for success.
            guard errno == EINTR else { return 1 }
        }
        return status & 0x7f == 0 ? (status >> 8) & 0xff : 128 + (status & 0x7f)
    }

    /// A zero-terminated copy of the bytes that were typed, which the caller frees.
    private static func copy(_ text: String) -> UnsafeMutablePointer<CChar>? {
        strdup(text.argumentBytes.map { CChar(truncatingIfNeeded: $0) } + [0])
    }

    /// - Parameter output: takes the place of its standard output. Its messages then go nowhere, unless `showsErrors` is set.
    public static func start(
        _ words: [String], _ environment: [(name: String, value: String)], output: Int32? = nil, showsErrors: Bool = false
    ) throws(CommandFailure) -> pid_t {
        // If our parent ignores SIGCHLD, so do we, and the kernel discards the child's exit status.
        signal(SIGCHLD, SIG_DFL)
        var own: [String] = []
        var at = environ
        while let entry = at.pointee {
            own.append(ArgumentBytes.text(cString: entry))
            at += 1
        }
        let names = environment.map(\.name)
        let all = own.filter { !names.contains($0.cut(at: "=").head) } + environment.map { "\($0.name)=\($0.value)" }
        var arguments = words.map(copy) + [nil]
        var variables = all.map(copy) + [nil]
        defer { for pointer in arguments + variables { free(pointer) } }

        // What this program holds back must reach the other one.
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))

        var files = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&files)
        defer { posix_spawn_file_actions_destroy(&files) }
        if let output {
            posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO)
            if !showsErrors { posix_spawn_file_actions_addopen(&files, STDERR_FILENO, "/dev/null", O_WRONLY, 0) }
        }

        var process: pid_t = 0
        guard let program = arguments[0] else { throw CommandFailure("exec: no command") }
        let problem = OpenFileLimit.withOriginal { posix_spawnp(&process, program, &files, &attributes, &arguments, &variables) }
        guard problem == 0 else { throw CommandFailure("exec: \(words[0]): \(String(cString: strerror(problem)))") }
        return process
    }
}
