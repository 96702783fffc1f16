import Addresses
import Balancing
import Bytes
import Host
import LinuxHost

/// The last good member list, kept in the data directory if there is one: `{"clusterID":"HEX","seeds":[URL],"members":[URL],"replaced":["HEX"]}`.
struct KnownClusterFile {
    private let path: String?

    init(directory: String) { path = directory.isEmpty ? nil : directory + "/members.json" }

    /// nil when there is none. A file that makes no sense counts as none; its problem is for the log.
    func read() -> (known: KnownCluster?, problem: String?) {
        guard let path else { return (nil, nil) }
        do throws(DiskError) {
            guard let bytes = try SmallFile.contentsIfPresent(path) else { return (nil, nil) }
            guard let known = KnownCluster(json: bytes), known.members.count <= EndpointAddress.mostEndpoints else {
                return (nil, "\(path) is not a member list")
            }
            return (known, nil)
        } catch {
            return (nil, "\(error)")
        }
    }

    func write(_ known: KnownCluster) throws(DiskError) {
        if let path { try SmallFile.replace(path, with: known.json, permissions: 0o600, directoryPermissions: 0o700) }
    }
}

extension KnownCluster {
    var json: [UInt8] {
        JSON.object([
            JSON.Field("clusterID", .string(clusterID.map { String($0, radix: 16) } ?? "")),
            JSON.Field("seeds", .array(seeds.map { .string($0.description) })),
            JSON.Field("members", .array(members.map { .string($0.description) })),
            JSON.Field("replaced", .array(replaced.map { .string(String($0, radix: 16)) })),
        ]).bytes()
    }

    init?(json bytes: [UInt8]) {
        guard let root = try? JSON(parsing: bytes), case .array(let seeds)? = root["seeds"],
            case .array(let members)? = root["members"], case .string(let id)? = root["clusterID"]
        else { return nil }
        func addresses(_ values: [JSON]) -> [EndpointAddress] {
            values.compactMap { value in
                guard case .string(let text) = value else { return nil }
                return try? EndpointAddress(parsing: text)
            }
        }
        self.init(
            clusterID: UInt64(id, radix: 16), seeds: addresses(seeds), members: addresses(members),
            replaced: (root["replaced"]?.array ?? []).compactMap { UInt64($0.string ?? "", radix: 16) })
    }
}
