import Bytes
import Records

/// The response of the leader's peer port to `GET /members/health`.
extension ClusterHealth {
    public static let path = "/members/health"

    public var json: JSON {
        let entries: [JSON] = members.map {
            let lag: [JSON.Field] = $0.lagSeconds.map { [JSON.Field("lagSeconds", .integer($0))] } ?? []
            return JSON.object(
                [
                    .init("id", .string(MemberIdentity.text($0.id))), .init("isLearner", .bool($0.isLearner)),
                    .init("state", .string($0.state.rawValue)),
                ] + ($0.zone.isEmpty ? [] : [.init("zone", .string($0.zone))]) + lag)
        }
        let links: [JSON] = brokenLinks.map { .array([$0.first, $0.second].map { .string(MemberIdentity.text($0)) }) }
        return .presentFields([
            "members": .array(entries), "failureTolerance": .integer(UInt64(failureTolerance)),
            "brokenLinks": links.isEmpty ? nil : .array(links),
        ])
    }

    /// nil for anything but a report. A state that only a later release knows counts as `behind`: responding, but not healthy.
    public init?(decodingJSON bytes: [UInt8]) {
        guard let report = try? JSON(parsing: bytes), let list = report["members"]?.array else { return nil }
        var entries: [Entry] = []
        for item in list {
            guard let id = item["id"]?.string.flatMap(MemberIdentity.parse), let isLearner = item["isLearner"]?.bool,
                let state = item["state"]?.string
            else { return nil }
            entries.append(
                Entry(id: id, isLearner: isLearner, state: State(rawValue: state) ?? .behind, zone: item["zone"]?.string ?? ""))
            entries[entries.count - 1].lagSeconds = item["lagSeconds"]?.uint64
        }
        self.init(members: entries)
        for link in report["brokenLinks"]?.array ?? [] {
            let ends: [UInt64] = (link.array ?? []).compactMap { $0.string.flatMap(MemberIdentity.parse) }
            if ends.count == 2 { addBrokenLink(ends[0], ends[1]) }
        }
    }
}
