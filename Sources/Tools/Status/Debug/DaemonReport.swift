import Bytes
import CommandLine
import Configuration
import EtcdClient
import Glibc
import HTTP
import LinuxHost
import LocalHost
import TLS

/// The files of `quorate debug` that describe one daemon. None of them needs a quorum.
struct DaemonReport: Sendable {
    let subject: DebugSubject
    let redaction: Redaction
    /// Whether `--log` was given.
    let hasGivenLogs: Bool

    /// The files that `status.txt` is joined from. Each daemon adds its own, so that one that hangs delays no other.
    static let statusParts: [String] = ["status", "proxy-status"]
    private static let streams: [String] = ["default", "stderr", "stdout", "systemd/journal", "/dev/stderr", "/dev/stdout"]
    private static let maximumEntries: Int = 2_000
    private static let maximumDepth: Int = 4

    var jobs: [DebugContents.Job] {
        var jobs: [DebugContents.Job] = [file("settings.txt", settings)]
        if !subject.leftOut.isEmpty {
            let notes: String = subject.leftOut.map(\.note).joined(separator: "; ")
            jobs.append(file("invalid settings") { throw CommandFailure(notes) })
        }
        if let place = subject.place {
            jobs.append(
                DebugContents.Job(name: subject.name + "/status") { contents in
                    _ = StatusCommand.check([place]) { contents.add(subject.name + "/status", redaction.line($0) + "\n") }
                })
            jobs.append(DebugContents.Job(name: subject.name + "/pages") { try addPages(of: place, to: $0) })
        } else {
            jobs.append(file("pages") { throw CommandFailure("the daemon's address is unknown; pass its URL") })
        }
        if let member = subject.member { jobs.append(file("members.json") { try members(member) }) }
        if !subject.directories.isEmpty { jobs.append(file("files.txt") { try subject.directories.map(listing).joined() }) }
        let certificates: [String] = subject.settings.filter { name, value in
            ["cert", "cert-file", "ca-file"].contains(where: name.hasSuffix) && value.hasPrefix("/")
        }.map(Redaction.shown)
        if !certificates.isEmpty { jobs.append(file("certificates.txt") { Set(certificates).sorted().map(dates).joined() }) }
        let logs: RecentLogs = RecentLogs(redaction: redaction)
        let paths: [String] = subject.logOutputs.filter { !Self.streams.contains($0) }
        jobs += paths.prefix(RecentLogs.maximumFiles).enumerated().map { index, path in
            let name: String = "\(subject.name)/log-\(index + 1).txt"
            return DebugContents.Job(name: name) { logs.addFile(subject.resolved(path), as: name, to: $0) }
        }
        if let unit = subject.unit {
            jobs += [file("unit.txt") { try logs.state(of: unit) }, file("journal.txt") { try logs.journal(of: unit) }]
        } else if paths.isEmpty, !hasGivenLogs {
            jobs.append(file("log") { throw CommandFailure("no unit or log file is known; " + RecentLogs.hint) })
        }
        return jobs
    }

    private func file(_ name: String, _ text: @escaping @Sendable () throws -> String) -> DebugContents.Job {
        .file(subject.name + "/" + name, text)
    }

    /// Parsed values only, so that comments, unknown keys and other programs' variables never get into the archive.
    private func settings() throws(CommandFailure) -> String {
        if let problem = subject.problem { throw CommandFailure(problem) }
        let lines: [String] = subject.settings.map { "\($0): \(Redaction.shown($0, $1))\n" }
        return "# Configured settings; all others have their defaults.\n" + lines.sorted().joined()
    }

    private func addPages(of place: StatusCommand.Place, to contents: DebugContents) throws(CommandFailure) {
        let pages: LocalPages = LocalPages()
        // At its client URL, a proxy forwards /metrics, /livez and /readyz to a member.
        let own: HTTPResponse? =
            subject.isGivenByURL ? try? pages.get(place.address, "/proxy/metrics", place.security).get() : nil
        let proxy: HTTPResponse? = own.flatMap {
            MetricsPage($0.text).value("quorate_proxy_client_connections") == nil ? nil : $0
        }
        let response: HTTPResponse
        switch proxy.map({ .success($0) }) ?? pages.get(place.address, "/metrics", place.security) {
        case .success(let page): response = page
        case .failure(let problem):
            let hint: String = subject.isGivenByURL && problem.isTimeout ? " (for a proxy in tcp mode, pass a metrics URL)" : ""
            throw CommandFailure("\(place.name): \(problem.reason)\(hint)")
        }
        let figures: DaemonFigures = DaemonFigures(MetricsPage(response.text))
        let software: String? = figures.etcdVersion.map { "etcd " + $0 } ?? figures.page.quorateVersion.map { "Quorate " + $0 }
        if let software { contents.add(subject.name + "/version.txt", software + "\n") }
        if proxy != nil {
            contents.add(subject.name + "/proxy-status", redaction.line("proxy     \(place.name)  \(figures.line)") + "\n")
        }
        func add(_ name: String, _ path: String, _ result: Result<HTTPResponse, LocalPages.Problem>) {
            let name: String = subject.name + "/" + name
            switch result {
            case .failure(let problem): contents.omit(name, "\(path): \(problem.reason)")
            case .success(let page) where page.status == 200: contents.add(name, page.text)
            case .success(let page) where page.status == 503: contents.add(name, "# HTTP status 503\n" + page.text)
            case .success(let page):
                let cause: String = figures.etcdVersion.map { "; the member is etcd \($0), which does not serve this page" } ?? ""
                contents.omit(name, "\(path): HTTP status \(page.status)\(page.status == 404 ? cause : "")")
            }
        }
        add("metrics.txt", "/metrics", .success(response))
        var paths: [String: String] = ["health.txt": "/health"]
        if figures.page.value("quorate_backup_last_success_age_seconds") == nil {
            (paths["livez.txt"], paths["readyz.txt"]) = ("/livez?verbose", "/readyz?verbose")
        }
        if figures.page.value("quorate_proxy_client_connections") != nil { paths["endpoints.json"] = "/proxy/endpoints" }
        if proxy != nil { paths = ["health.txt": "/health", "endpoints.json": "/proxy/endpoints"] }
        for (name, path) in paths { add(name, path, pages.get(place.address, path, place.security)) }
    }

    /// The peer port lists the members from local state, and without a login.
    private func members(_ member: MemberConfiguration) throws(CommandFailure) -> String {
        guard let url = member.listenPeerURLs.first else { throw CommandFailure("the member's peer URL is unknown") }
        var security: TLSClientSettings = HostMember.peerSecurity(member)
        if security.serverName.isEmpty { security.serverName = member.initialAdvertisePeerURLs.first?.host ?? "" }
        switch LocalPages().get(HostMember.address(of: url), "/members", security) {
        case .success(let page) where page.status == 200: return page.text
        case .success(let page): throw CommandFailure("\(url)/members: HTTP status \(page.status)")
        case .failure(let problem): throw CommandFailure("\(url): \(problem.reason)")
        }
    }

    private func dates(_ path: String) -> String {
        do {
            return try CertificateDetails.all(inFile: path).map {
                "\(path): CN=\($0.identity.commonName), valid from \(TimeText.text($0.notBefore)) to \(TimeText.text($0.notAfter))\n"
            }.joined()
        } catch { return redaction.line("\(path): \(error)") + "\n" }
    }

    /// Free space, and the mode, owner and size of each file. Links below the directory are not followed.
    private func listing(_ directory: String) throws(CommandFailure) -> String {
        var space: statvfs = statvfs()
        guard statvfs(directory, &space) == 0 else {
            throw CommandFailure("\(String(cString: strerror(errno))): \(directory)")
        }
        var lines: [String] = [
            "# \(directory): \(space.f_bavail &* space.f_frsize) of \(space.f_blocks &* space.f_frsize) bytes "
                + "and \(space.f_favail) of \(space.f_files) inodes available"
        ]
        func list(_ path: String, depth: Int) {
            do {
                for name in try LinuxDisk().list(path) where lines.count <= Self.maximumEntries {
                    var status: stat = stat()
                    guard lstat(path + "/" + name, &status) == 0 else { continue }
                    let owner: String = "\(status.st_uid):\(status.st_gid)"
                    lines.append("\(String(status.st_mode, radix: 8))\t\(owner)\t\(status.st_size)\t\(path)/\(name)")
                    if status.st_mode & S_IFMT == S_IFDIR, depth < Self.maximumDepth { list(path + "/" + name, depth: depth + 1) }
                }
            } catch { lines.append("# \(error)") }
        }
        list(directory, depth: 1)
        if lines.count > Self.maximumEntries { lines.append("# The listing is limited to \(Self.maximumEntries) entries.") }
        return lines.joined(separator: "\n") + "\n"
    }
}
