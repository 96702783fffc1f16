import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import LocalHost
import TLS

/// `allowed-users` in a proxy's configuration file.
struct AllowedUsersFile {
    private static let setting: String = "allowed-users"

    let path: String

    static func accounts(in words: [String]) throws(CommandFailure) -> Set<String> {
        let accounts: [String] = words.flatMap { $0.split(separator: ",", omittingEmptySubsequences: false) }.map {
            TextLines.trimmed($0)
        }
        guard let wrong = accounts.first(where: { !ProxyConfiguration.isAccount($0) }) else { return Set(accounts) }
        throw .usage("\(GoText.quoted(wrong)) is not the name or ID of an account")
    }

    func listed() throws -> Set<String> { Set(try read().configuration.allowedUsers) }

    func add(_ accounts: Set<String>) throws {
        let all: Set<String> = try listed().union(accounts)
        try write(all)
        for name in all.sorted() where name != "*" && Self.id(of: name) == nil {
            Progress.warn("this host has no account \(name) yet. For an account in a container, pass its numeric ID")
        }
    }

    func remove(_ accounts: Set<String>) throws {
        // The same account may be listed by its name or by its ID.
        let ids: Set<UInt32> = Set(accounts.compactMap(Self.id))
        let before: Set<String> = try listed()
        let kept: Set<String> = before.filter { !accounts.contains($0) && Self.id(of: $0).map(ids.contains) != true }
        guard !kept.contains("*") else { throw CommandFailure("\(path) allows all accounts: remove '*' too") }
        guard !ids.contains(0) else { throw CommandFailure("root can always use the proxy, because it can read its key") }
        try write(kept)
        for word in accounts.subtracting(before).sorted() where Self.id(of: word).map(before.compactMap(Self.id).contains) != true
        {
            Progress.warn("\(word) was not in the list")
        }
    }

    /// Returns once a running proxy applies the list.
    func reloadProxy() throws {
        let wanted: ProxyConfiguration = try read().configuration
        let socket = EndpointAddress(scheme: .unix, socketPath: ProxyConfiguration.statusSocket(in: wanted.dataDirectory))
        switch LocalPages().begin(socket, ProxyConfiguration.allowedUsersPath, TLSClientSettings(), body: [])() {
        case .failure(let problem):
            Progress.warn("no proxy responds at \(socket) (\(problem.reason)). The list applies from its next start or reload")
        case .success(let response) where response.status != 200:
            Progress.warn(
                "the running proxy is of an earlier release, and serves every account. The list applies once you restart it")
        case .success: try Progress.retry(seconds: 30, reports: false) { try requireInEffect(wanted.allowedUsers, at: socket) }
        }
    }

    private func requireInEffect(_ accounts: [String], at socket: EndpointAddress) throws {
        func page(_ path: String) -> JSON? { try? JSON(parsing: LocalPages().get(socket, path, TLSClientSettings()).get().body) }
        // It is read first, because the reload may end in between.
        let pending: PendingSettings? = page(PendingSettings.path).flatMap(PendingSettings.init)
        let running: [String]? = page(ProxyConfiguration.allowedUsersPath)?.list(\.string)
        guard running != accounts else { return }
        guard let pending, running != nil, !pending.reload.contains(Self.setting) else {
            throw EnrolmentError("the proxy has not reloaded \(path): see its log", .busy)
        }
        throw CommandFailure(
            pending.isValid
                ? "the list is not in effect, because the running proxy does not use \(path)"
                : "the list is not in effect, because the running proxy cannot read its configuration: see its log")
    }

    private static func id(of word: String) -> UInt32? { UInt32(word) ?? Accounts.id(of: word) }

    private func read() throws -> SettingsFile<ProxyConfiguration> { try SettingsFile(SmallFile.contents(path), path: path) }

    private func write(_ accounts: Set<String>) throws {
        let file: SettingsFile<ProxyConfiguration> = try read()
        let list: String = accounts.sorted().joined(separator: ",")
        let isChange: Bool = accounts != Set(file.configuration.allowedUsers)
        if isChange {
            let editor: ConfigurationEditor = try file.edited(setting: Self.setting, to: list)
            _ = try ProxyConfiguration.read(editor.inputs)
            try FileAccess(of: path).write(Array(editor.text.utf8), to: path)
        }
        Progress.done(
            "\(path) allows " + (["root"] + accounts.subtracting(["root"]).sorted()).joined(separator: ", "), isChange: isChange)
    }
}
