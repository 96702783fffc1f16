import Addresses
import Bytes
import CommandLine
import Configuration
import Daemon
import LinuxHost

/// A member's configuration at a new address. The operator may have edited the files, so only the affected settings are rewritten.
struct MovedConfiguration {
    let oldHost: String
    let configuration: MemberConfiguration
    /// The new lines of member.yaml; empty if it names the new address already.
    let changes: [String]
    let text: String
    private let clientPorts: [UInt16]
    private let host: String
    /// False if other services stay at the old address, or cannot listen on the new one.
    private let movesAllPorts: Bool

    init(_ old: MemberConfiguration, _ layout: HostLayout, host: String) throws {
        let file: String = layout.configurationFile(.member)
        let hosts: Set<String> = Set(old.initialAdvertisePeerURLs.map(\.host))
        guard let from = hosts.contains(host) ? host : hosts.count == 1 ? hosts.first : nil else {
            throw CommandFailure("\(file) advertises several peer addresses: put \(host) in its URLs, and run this command again")
        }
        let settings: [(key: String, value: String)] = from == host ? [] : try Self.settings(old, layout, from: from, to: host)
        var editor: ConfigurationEditor = try ConfigurationEditor(file)
        // A setting that is absent has a derived value, which follows.
        for setting in settings { editor.set(setting.key, to: setting.value, adds: false) }
        (oldHost, self.host, clientPorts) = (from, host, old.advertiseClientURLs.map(\.port))
        movesAllPorts = try !["127.0.0.1", "::1", "localhost"].contains(from) && HostAddress.listening(for: host) == host
        changes = settings.map { ConfigurationEditor.line($0.key, $0.value) }
        text = editor.text
        guard let new = editor.configuration, new.name == old.name, new.dataDirectory == old.dataDirectory,
            new.initialAdvertisePeerURLs.contains(where: { $0.host == host }),
            try from == host || Self.settings(new, layout, from: from, to: host).isEmpty
        else {
            throw CommandFailure(
                "cannot edit \(file): set these yourself, and run this command again: " + changes.joined(separator: "; "))
        }
        configuration = new
        let listened: [EndpointURL] = new.listenPeerURLs + new.listenClientURLs + new.listenClientHTTPURLs + new.listenMetricsURLs
        if let lost = listened.first(where: { LostAddress.isLost($0.host) }) {
            throw CommandFailure(
                "\(file) listens on \(lost), which is not an address of this host: pass the host's new --address, or correct that URL"
            )
        }
    }

    var peerURLs: [String] { configuration.initialAdvertisePeerURLs.map(\.description) }

    /// The backup settings with the new address, such as in `endpoints` and `listen-metrics-urls`; nil if they do not name the old one.
    func backupText(_ bytes: [UInt8]) -> String? {
        let old: String = String(decoding: bytes, as: UTF8.self)
        var (new, word): (String, String) = ("", "")
        for character in old + " " {
            guard character.isWhitespace || "/,\"'".contains(character) else {
                word.append(character)
                continue
            }
            new += renaming(word) + String(character)
            word = ""
        }
        new.removeLast()
        return new == old ? nil : new
    }

    /// The word may begin or end a list in brackets.
    private func renaming(_ word: String) -> String {
        let close: String = word.hasSuffix("]") ? "]" : ""
        guard let port = word.dropLast(close.count).split(separator: ":").last.flatMap({ UInt16($0) }),
            movesAllPorts || clientPorts.contains(port),
            let open = ["", "["].first(where: { word == $0 + Self.authority(oldHost, port) + close })
        else { return word }
        return open + Self.authority(host, port) + close
    }

    private static func authority(_ host: String, _ port: UInt16) -> String {
        EndpointAddress(scheme: .https, host: host, port: port).authority
    }

    /// Those that change.
    private static func settings(_ old: MemberConfiguration, _ layout: HostLayout, from: String, to host: String) throws
        -> [(key: String, value: String)]
    {
        func moved(_ url: EndpointURL, _ host: String) -> String {
            url.host == from ? EndpointAddress(scheme: url.scheme, host: host, port: url.port).description : url.description
        }
        let listenHost: String = try HostAddress.listening(for: host)
        let lists: [(key: String, urls: [EndpointURL])] = [
            ("listen-client-urls", old.listenClientURLs), ("listen-client-http-urls", old.listenClientHTTPURLs),
            ("listen-metrics-urls", old.listenMetricsURLs), ("listen-peer-urls", old.listenPeerURLs),
            ("advertise-client-urls", old.advertiseClientURLs), ("initial-advertise-peer-urls", old.initialAdvertisePeerURLs),
        ]
        var settings: [(key: String, value: String)] = []
        for (key, urls) in lists {
            let target: String = key.hasPrefix("listen-") ? listenHost : host
            let ports: [UInt16] = urls.filter { $0.host == from }.map(\.port)
            // A listener on all interfaces cannot share its port with another.
            let kept: [EndpointURL] = urls.filter { target != "0.0.0.0" || $0.host == from || !ports.contains($0.port) }
            var new: Set<String> = Set(kept.map { moved($0, target) })
            // As after init, the package's member stays reachable on loopback.
            if key == "listen-client-urls", layout.usesUnits, from == "127.0.0.1", target != "0.0.0.0" {
                new.formUnion(urls.map(\.description))
            }
            if new != Set(urls.map(\.description)) { settings.append((key, new.sorted().joined(separator: ","))) }
        }
        let entries: [String] = old.initialCluster.split(separator: ",").map { entry in
            old.initialAdvertisePeerURLs.first { entry.hasSuffix("=\($0)") }.map {
                String(entry.dropLast($0.description.count)) + moved($0, host)
            } ?? String(entry)
        }
        let cluster: String = entries.joined(separator: ",")
        return settings + (cluster == old.initialCluster ? [] : [("initial-cluster", cluster)])
    }
}
