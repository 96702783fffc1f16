import Addresses
import Bytes
import CommandLine
import Records

/// The addresses that `quorate move` was given.
struct NewAddresses {
    let own: String
    /// Of the members that move at the same time, by name.
    private let others: [String: String]

    init(_ words: CommandWords, name: String) throws(CommandFailure) {
        guard (words.values["address"] == nil) != (words.values["members"] == nil) else {
            throw .usage("pass either --address with this host's new address, or --members with those of several members")
        }
        var hosts: [String: String] = [:]
        if let address = words.values["address"] { hosts[name] = try HostAddress.parse(address) }
        for entry in words.values["members"]?.split(separator: ",") ?? [] {
            let parts: [String] = entry.split(separator: "=").map { TextLines.trimmed(String($0)) }
            guard parts.count == 2, let host = try? HostAddress.parse(parts[1]) else {
                throw .usage("--members \(GoText.quoted(String(entry))): expected NAME=HOST, without scheme or port")
            }
            guard hosts.updateValue(host, forKey: parts[0]) == nil else { throw .usage("--members names \(parts[0]) twice") }
        }
        guard let own = hosts.removeValue(forKey: name) else {
            throw .usage("--members does not name this host's member, \(name)")
        }
        (self.own, others) = (own, hosts)
    }

    func requireNames(in members: [MemberRecord]) throws(CommandFailure) {
        guard let unknown = Set(others.keys).subtracting(members.map(\.name)).min() else { return }
        throw .usage("--members: no member is named \(unknown); the members are \(members.map(\.label).joined(separator: ", "))")
    }

    /// Another member with its new URLs; nil unless it was named.
    func moved(_ member: MemberRecord) -> MemberRecord? {
        guard let host = others[member.name] else { return nil }
        func moved(_ urls: [String]) -> [String] {
            urls.compactMap { try? EndpointAddress(parsing: $0) }.map {
                EndpointAddress(scheme: $0.scheme, host: host, port: $0.port).description
            }
        }
        var new: MemberRecord = member
        (new.peerURLs, new.clientURLs) = (moved(member.peerURLs), moved(member.clientURLs))
        return new
    }
}
