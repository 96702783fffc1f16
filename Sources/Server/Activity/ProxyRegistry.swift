import Bytes
import EtcdAPI
import Host

/// The proxies that are connected to this member, or were until recently. Any client can send a report, so all text is untrusted.
public struct ProxyRegistry: Sendable {
    /// The first that applies is reported.
    public enum State: String, CaseIterable, Sendable {
        case gone, unhealthy, old, healthy
        /// Connected while the registry is full.
        case unlisted
    }

    fileprivate struct Key: Hashable {
        let name: String
        let host: String
        let listenURL: String
    }

    /// Identifies one stream's proxy.
    public struct Registration: Sendable {
        fileprivate let key: Key
        fileprivate let number: UInt64
    }

    private struct Entry {
        /// A proxy may reconnect before its old stream has ended.
        let registration: UInt64
        let version: String
        let zone: String
        let problem: String
        var state: State
        var since: Instant
        let bytes: Int
    }

    /// The connections that have presented one proxy's certificate.
    private struct Certified {
        let host: String
        let since: Instant
        var connections: Int = 0
        var hasReported: Bool = false
    }

    private static let entryOverhead: Int = 400
    private static let goneLifetime: Instant.Span = .seconds(3_600)
    /// For the first report after a handshake.
    private static let reportTimeout: Instant.Span = .seconds(5)

    private let ownRelease: [Int]?
    private let byteLimit: Int
    private var entries: [Key: Entry] = [:]
    private var gone: Set<Key> = []
    private var bytes: Int = 0
    private var lastRegistration: UInt64 = 0
    /// These two are bounded by the member's limit on connections.
    private var unlisted: Set<UInt64> = []
    private var certified: [String: Certified] = [:]

    /// - Parameter version: the member's. Proxies with an earlier one are old.
    public init(version: String, byteLimit: Int = 48 << 20) { (ownRelease, self.byteLimit) = (Self.release(version), byteLimit) }

    // MARK: Reports

    public mutating func register(_ report: ProxyReport, from host: String, now: Instant) -> Registration {
        lastRegistration += 1
        let key: Key = Key(name: report.name.shortened(to: 128), host: host, listenURL: report.listenURL.shortened(to: 128))
        let registration: Registration = Registration(key: key, number: lastRegistration)
        update(registration, report, now: now)
        return registration
    }

    /// When the registry is full, it forgets the proxies that are gone, and then only counts further ones.
    public mutating func update(_ registration: Registration, _ report: ProxyReport, now: Instant) {
        let key: Key = registration.key
        certified[report.name]?.hasReported = true
        let old: Entry? = remove(key)
        let (version, zone): (String, String) = (report.version.shortened(to: 32), report.zone.shortened(to: 64))
        let problem: String = report.problem.shortened(to: 300)
        let size: Int = [key.name, key.host, key.listenURL, version, zone, problem].reduce(Self.entryOverhead) {
            $0 + $1.utf8.count
        }
        if bytes + size > byteLimit { for key in exchange(&gone, with: []) { remove(key) } }
        guard bytes + size <= byteLimit else {
            unlisted.insert(registration.number)
            return
        }
        unlisted.remove(registration.number)
        let isOld: Bool = Self.release(version)?.lexicographicallyPrecedes(ownRelease ?? []) == true
        let state: State = !problem.isEmpty ? .unhealthy : isOld ? .old : .healthy
        entries[key] = Entry(
            registration: registration.number, version: version, zone: zone, problem: problem, state: state,
            since: old.flatMap { $0.state == state ? $0.since : nil } ?? now, bytes: size)
        bytes += size
    }

    /// The proxy's last problem is kept, because it may be the cause.
    public mutating func markGone(_ registration: Registration, now: Instant) {
        unlisted.remove(registration.number)
        let key: Key = registration.key
        guard entries[key]?.registration == registration.number, gone.insert(key).inserted else { return }
        entries[key]?.state = .gone
        entries[key]?.since = now
    }

    @discardableResult private mutating func remove(_ key: Key) -> Entry? {
        let entry: Entry? = entries.removeValue(forKey: key)
        gone.remove(key)
        bytes -= entry?.bytes ?? 0
        return entry
    }

    /// The numbers of a version, and a last one that puts a pre-release before its release.
    private static func release(_ version: String) -> [Int]? {
        let numbers: [Int] = version.prefix { $0 != "-" && $0 != "+" }.split(separator: ".").compactMap { Int($0) }
        return numbers.count == 3 ? numbers + [version.contains("-") ? 0 : 1] : nil
    }

    // MARK: Certificates, which are all that proxies of earlier releases show

    public mutating func connected(certificate name: String, from host: String, now: Instant) {
        certified[name, default: Certified(host: host, since: now)].connections += 1
    }

    public mutating func disconnected(certificate name: String) {
        certified[name]?.connections -= 1
        if certified[name]?.connections == 0 { certified[name] = nil }
    }

    private func lacksReport(_ proxy: Certified, _ now: Instant) -> Bool {
        !proxy.hasReported && now - proxy.since >= Self.reportTimeout
    }

    // MARK: Queries

    public mutating func expire(now: Instant) {
        for key in gone {
            let isBackAsOld: Bool = certified[key.name].map { lacksReport($0, now) } ?? false
            if isBackAsOld || now - (entries[key]?.since ?? now) >= Self.goneLifetime { remove(key) }
        }
    }

    public func count(_ state: State, now: Instant) -> Int {
        let others: Int =
            state == .unlisted ? unlisted.count : state == .old ? certified.values.count { lacksReport($0, now) } : 0
        return others + entries.values.count { $0.state == state }
    }

    /// Up to `limit` proxies of each state that needs attention, in the order of their names.
    public func rows(limit: Int, now: Instant) -> [JSON] {
        var listed: [(key: Key, value: Entry)] = entries.lazy.filter { $0.value.state != .healthy }
        for (name, proxy) in certified where lacksReport(proxy, now) {
            let entry: Entry = Entry(
                registration: 0, version: "", zone: "",
                problem: "no report: it runs an earlier release, or sends no Status probes",
                state: .old, since: proxy.since, bytes: 0)
            listed.append((Key(name: name, host: proxy.host, listenURL: ""), entry))
        }
        listed.sort { ($0.key.name, $0.key.host, $0.key.listenURL) < ($1.key.name, $1.key.host, $1.key.listenURL) }
        return State.allCases.flatMap { state in listed.filter { $0.value.state == state }.prefix(limit) }.map { key, entry in
            .fields([
                "name": .string(key.name), "host": .string(key.host), "listen_url": .string(key.listenURL),
                "version": .string(entry.version), "zone": .string(entry.zone), "state": .string(entry.state.rawValue),
                "seconds": .count(Int((now - entry.since).seconds)), "problem": .string(entry.problem),
            ])
        }
    }
}

extension String {
    fileprivate func shortened(to bytes: Int) -> String {
        utf8.count <= bytes ? self : String(decoding: utf8.prefix(bytes), as: UTF8.self) + "..."
    }
}
