import Bytes
import Host
import LinuxHost
import Testing

/// The architecture that Sources/README.md describes, checked against the `import` lines.
@Suite struct LayoutTests {
    private static let groups = ["C", "Base", "Core", "Net", "Client", "Process", "Cluster", "Server", "Proxy", "Tools"]
    private static let sources = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/") + "/Sources"

    private struct Module {
        let name: String
        let group: String
        let imports: Set<String>
    }

    private let modules: [Module]

    init() throws { modules = try Self.scanned.get() }

    private static let scanned = Result {
        try Self.groups.flatMap { group in
            try LinuxDisk().list("\(Self.sources)/\(group)").map { name in
                Module(name: name, group: group, imports: try Self.imports(below: "\(Self.sources)/\(group)/\(name)"))
            }
        }
    }

    private static func imports(below path: String) throws -> Set<String> {
        guard path.hasSuffix(".swift") else {
            let names = (try? LinuxDisk().list(path)) ?? []
            return Set(try names.flatMap { try imports(below: "\(path)/\($0)") })
        }
        let lines = try TextLines.lines(SmallFile.contents(path)).map { $0.split(separator: " ") }
        // The last word of `import Raft` and of `import struct Raft.Entry`.
        return Set(lines.filter { $0.prefix(2).contains("import") }.compactMap { $0.last?.prefix { $0 != "." } }.map(String.init))
    }

    /// Imports of our own modules for which `isAllowed(importing group, imported group)` is false.
    private func violations(_ isAllowed: (String, String) -> Bool) -> [String] {
        modules.flatMap { module in
            modules.filter { module.imports.contains($0.name) && !isAllowed(module.group, $0.group) }
                .map { "\(module.group)/\(module.name) imports \($0.group)/\($0.name)" }
        }
    }

    @Test func sourcesHoldOnlyTheGroups() throws {
        #expect(Set(try LinuxDisk().list(Self.sources)) == Set(Self.groups + ["quorate", "README.md"]))
        #expect(modules.first { $0.name == "Member" }?.imports.contains("Raft") == true)
    }

    @Test func theGroupCHoldsOnlySystemLibraries() throws {
        for module in modules where module.group == "C" {
            #expect(try LinuxDisk().list("\(Self.sources)/C/\(module.name)").contains("module.modulemap"), "\(module.name)")
        }
    }

    @Test func aGroupDependsOnlyOnThoseAboveIt() {
        #expect(violations { from, to in !Self.groups.drop { $0 != from }.dropFirst().contains(to) } == [])
    }

    @Test func memberProxyAndToolsDoNotImportEachOther() {
        #expect(violations { from, to in from == to || (to != "Server" && to != "Proxy") } == [])
    }

    @Test func networkAndClientKnowNothingOfStorage() {
        #expect(violations { from, to in to != "Core" || !["Net", "Client", "Process"].contains(from) } == [])
    }

    /// A change in `Member` recompiles every module that imports it.
    @Test func onlyToolsThatOpenAMemberImportIt() {
        let importers = modules.filter { $0.group == "Tools" && $0.imports.contains("Member") }
        #expect(Set(importers.map(\.name)) == ["Lifecycle", "OfflineMember", "Repair"])
    }

    @Test func theCoreHasNoSocketsAndNoClock() {
        for module in modules where module.group == "Core" {
            let shells = module.imports.filter { ["LinuxHost", "Telemetry", "Dispatch"].contains($0) || $0.hasPrefix("NIO") }
            #expect(shells == [], "\(module.name)")
        }
    }

    @Test func everyModuleIsDescribed() throws {
        let text = String(decoding: try SmallFile.contents(Self.sources + "/README.md"), as: UTF8.self)
        let named = Set(text.split(separator: "`").map(String.init))
        #expect(modules.filter { $0.group != "C" && !named.contains($0.name) }.map(\.name) == [])
    }
}
