import Bytes

/// What a member reports to other members and to `quorate status`.
public struct MemberReport: Equatable, Sendable {
    public var name: String
    /// The client URLs of each other member.
    public var others: [[String]]
    /// The settings that should be equal on all members. Paths are left out, and a CRL is represented by its fingerprint.
    public var settings: [String: String]
    public var outages: [Outage]
    /// False from earlier releases.
    public var supportsStandbys: Bool = true

    public init(name: String, others: [[String]], settings: [String: String], outages: [Outage]) {
        self.outages = outages
        self.name = name
        self.others = others
        self.settings = settings
    }

    public init(_ json: JSON) {
        name = json.text(of: "name")
        others = (json["others"]?.array ?? []).map { ($0.array ?? []).compactMap(\.string) }
        settings = json.table(of: "settings")
        outages = (json["outages"]?.array ?? []).compactMap(Outage.init)
        supportsStandbys = json["supportsStandbys"]?.bool == true
    }

    public var json: JSON {
        JSON([
            "name": .string(name), "others": .array(others.map { .array($0.map(JSON.string)) }),
            "settings": JSON.strings(settings),
            "outages": .array(outages.map(\.json)), "supportsStandbys": .bool(supportsStandbys),
        ])
    }

    /// Each setting that differs, with the members at which it does. A setting that only one release knows is skipped.
    public func differences(from reports: [MemberReport]) -> [String] {
        settings.sorted { $0.key < $1.key }.compactMap { setting, value in
            let names: [String] = reports.filter { ($0.settings[setting] ?? value) != value }.map(\.name).sorted()
            return names.isEmpty ? nil : "\(setting) (\(names.joined(separator: ", ")))"
        }
    }
}
