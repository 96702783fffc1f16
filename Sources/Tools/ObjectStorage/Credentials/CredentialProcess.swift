import CommandLine
import Glibc
import LocalHost

/// Runs the program that `credential_process` names.
enum CredentialProcess {
    private static let longestOutput = 1 << 20

    /// Splits a command as a POSIX shell does, but expands nothing. nil if a quote or an escape is unfinished.
    static func words(of command: String) -> [String]? {
        var words: [String] = []
        var word: String?
        var quote: Character?
        var rest = command[...]
        while let character = rest.popFirst() {
            if character == quote {
                quote = nil
            } else if character == "\\", quote != "'" {
                guard let next = rest.popFirst() else { return nil }
                word = (word ?? "") + (quote == nil || next == "\"" || next == "\\" ? "\(next)" : "\\\(next)")
            } else if quote == nil, character == "\"" || character == "'" {
                (quote, word) = (character, word ?? "")
            } else if quote == nil, character == " " || character == "\t" {
                if let finished = word.take() { words.append(finished) }
            } else {
                word = (word ?? "") + "\(character)"
            }
        }
        return quote == nil ? words + (word.map { [$0] } ?? []) : nil
    }

    /// What it prints. Its messages go to this process's standard error.
    static func output(of words: [String], within limit: Duration = .seconds(60)) throws(ObjectStorageProblem) -> [UInt8] {
        // The arguments may contain secrets.
        func problem(_ text: String) -> ObjectStorageProblem {
            ObjectStorageProblem(.denied, "credential_process \(words.first ?? "")", text)
        }
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { throw problem(String(cString: strerror(errno))) }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(ends[0]) }
        let process: pid_t
        do throws(CommandFailure) {
            defer { close(ends[1]) }
            process = try ChildProcess.start(words, [], output: ends[1], showsErrors: true)
        } catch { throw problem(error.description) }
        let deadline = ContinuousClock.now + limit
        var bytes: [UInt8] = []
        // Its end counts, not that of its output: it may leave an agent running that inherits the pipe.
        while true {
            let hasEnded = hasEnded(process)
            let isReadable = read(ends[0], into: &bytes)
            if hasEnded, !isReadable { break }
            guard bytes.count <= longestOutput, .now < deadline else {
                kill(process, SIGKILL)
                _ = ChildProcess.wait(for: process)
                throw problem(bytes.count > longestOutput ? "printed more than 1 MiB" : "did not finish within \(limit)")
            }
            if !isReadable { usleep(5_000) }
        }
        let status = ChildProcess.wait(for: process)
        guard status == 0 else { throw problem("exited with status \(status)") }
        return bytes
    }

    /// Leaves the exit status to be collected.
    private static func hasEnded(_ process: pid_t) -> Bool {
        var status = siginfo_t()
        return waitid(P_PID, id_t(process), &status, WEXITED | WNOHANG | WNOWAIT) != 0 || status.si_signo != 0
    }

    /// Does not block. False if there was nothing to read.
    private static func read(_ descriptor: Int32, into bytes: inout [UInt8]) -> Bool {
        var wanted = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        guard poll(&wanted, 1, 0) > 0 else { return false }
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let count = Glibc.read(descriptor, &buffer, buffer.count)
        bytes += buffer.prefix(max(count, 0))
        return count > 0
    }
}
