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
        return .object([.init("members", .array(entries)), .init("failureTolerance", .integer(UInt64(failureTolerance)))])
    }

    /// nil for anything but a report. A state that only a later release knows counts as `behind`: responding, but not healthy.
    public init?(decodingJSON bytes: [UInt8]) {
        guard let list = (try? JSON(parsing: bytes))?["members"]?.array else { return nil }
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
    }
}
