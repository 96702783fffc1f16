import Bytes
import CommandLine
import Glibc
import LinuxHost
import LocalHost
import Records

/// The connection of a ``MemberClient`` to the control socket of this host's member.
struct LocalMember {
    enum Outcome {
        case response(status: Int, JSON)
        /// The member is not running, or exited or timed out before it responded.
        case unreachable(String)
    }

    /// Where the socket may be, the likeliest place first.
    let directories: [String]

    /// The longest answer is a few names.
    private static let longestAnswer = 1 << 20

    /// - Parameter directory: where the member's data is, if an operator says so.
    init(directory: String?) {
        let data = directory ?? HostMember.configuration()?.dataDirectory
        directories = (directory == nil ? ["/run/quorate-member"] : []) + (data.map { [DataDirectory($0).memberPath] } ?? [])
    }

    var isListening: Bool { directories.contains { (try? LocalSocket.connect(in: $0)).map { close($0.descriptor) } != nil } }

    func request(_ path: String, _ body: JSON?, timeoutSeconds: Int) throws(CommandFailure) -> JSON {
        let advice: String = ". If its data directory is elsewhere, pass --data-dir"
        switch try exchange(path, body, timeoutSeconds: timeoutSeconds, advice: advice) {
        case .unreachable(let reason): throw CommandFailure(reason)
        case .response(_, let json):
            if let reason = json["error"]?.string { throw CommandFailure(reason) }
            return json
        }
    }

    /// Throws if this user may not use the socket.
    ///
    /// - Parameters:
    ///   - body: nil for a GET request.
    ///   - timeoutSeconds: 0 for no limit.
    ///   - advice: appended to the reason if there is no socket.
    func exchange(_ path: String, _ body: JSON?, timeoutSeconds: Int, advice: String = "") throws(CommandFailure)
        -> Outcome
    {
        var problems: [String] = []
        for directory in directories {
            do throws(LocalSocket.Failure) {
                return exchange(path, body, over: try LocalSocket.connect(in: directory), timeoutSeconds)
            } catch {
                if error.isForbidden { throw CommandFailure("\(error): only \(Self.permitted(in: directory)) may do this") }
                problems.append(error.description)
            }
        }
        return .unreachable("no Quorate member responds on this host (\(problems.joined(separator: "; ")))" + advice)
    }

    private func exchange(_ path: String, _ body: JSON?, over socket: LocalSocket.Endpoint, _ timeoutSeconds: Int) -> Outcome {
        let descriptor = socket.descriptor
        defer { close(descriptor) }
        var timeout = timeval(tv_sec: timeoutSeconds, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        let content = body?.bytes() ?? []
        let secret = socket.secret.map { "\(LocalSocket.secretField): \($0)\r\n" } ?? ""
        let head =
            "\(body == nil ? "GET" : "POST") \(path) HTTP/1.1\r\nhost: localhost\r\n"
            + "\(secret)connection: close\r\ncontent-length: \(content.count)\r\n\r\n"
        var rest = (Array(head.utf8) + content)[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { send(descriptor, $0.baseAddress, $0.count, CInt(MSG_NOSIGNAL)) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else {
                return .unreachable("cannot send the request to the member: \(String(cString: strerror(errno)))")
            }
            rest = rest.dropFirst(count)
        }
        guard let answer = read(descriptor) else { return .unreachable("the member did not respond within \(timeoutSeconds) s") }
        // What follows the empty line.
        let end = Array("\r\n\r\n".utf8)
        guard let start = answer.indices.first(where: { answer[$0...].starts(with: end) }),
            let json = try? JSON(parsing: Array(answer[(start + end.count)...])),
            let status = Int(String(decoding: answer.dropFirst("HTTP/1.1 ".utf8.count).prefix(3), as: UTF8.self))
        else { return .unreachable("the member exited before responding: see its log") }
        return .response(status: status, json)
    }

    /// Whom the member's socket lets in, for somebody else.
    private static func permitted(in directory: String) -> String {
        var status = stat()
        guard stat(directory, &status) == 0 else { return "root" }
        if status.st_mode & 0o050 == 0o050, let group = getgrgid(status.st_gid) {
            return "root and the group \(String(cString: group.pointee.gr_name))"
        }
        return getpwuid(status.st_uid).map { "root and the user \(String(cString: $0.pointee.pw_name))" } ?? "root"
    }

    /// nil after a timeout.
    private func read(_ descriptor: CInt) -> [UInt8]? {
        var answer: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 16_384)
        while answer.count <= Self.longestAnswer {
            let count = Glibc.read(descriptor, &buffer, buffer.count)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return nil }
            guard count > 0 else { return answer }
            answer += buffer[..<count]
        }
        return answer
    }
}
