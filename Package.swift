// swift-tools-version: 6.2
import PackageDescription

/// Only `make check` and the test targets set the variable, so the warnings of a newer compiler cannot break a user's build.
/// Their debug build covers every module. The release build ignores the variable, so that `make run` and the tests share it.
let strict: [SwiftSetting] =
    Context.environment["QUORATE_STRICT"] == "1" ? [.treatAllWarnings(as: .error, .when(configuration: .debug))] : []
/// Keeps the regular expression engine out of the binary; see Sources/Base/Bytes/TextSearch.swift.
let shipped: [SwiftSetting] = strict + [.unsafeFlags(["-Xfrontend", "-disable-implicit-string-processing-module-import"])]

let nioCore: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let nioHTTP1: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioWebSocket: Target.Dependency = .product(name: "NIOWebSocket", package: "swift-nio")
let nioEmbedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let heap: Target.Dependency = .product(name: "HeapModule", package: "swift-collections")
let deque: Target.Dependency = .product(name: "DequeModule", package: "swift-collections")

/// A target is named after its folder: "Core/Raft" is the module Raft.
func name(_ path: String) -> String { String(path.split(separator: "/").last ?? "") }

func library(_ path: String, pkgConfig: String? = nil, apt: String? = nil) -> Target {
    .systemLibrary(name: name(path), path: path, pkgConfig: pkgConfig, providers: apt.map { [.apt([$0])] })
}

func module(_ path: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = [], settings: [SwiftSetting] = [])
    -> Target
{
    .target(
        name: name(path), dependencies: dependencies, path: "Sources/\(path)", exclude: exclude, swiftSettings: shipped + settings
    )
}

let small: SwiftSetting = .unsafeFlags(["-Osize"], .when(configuration: .release))

/// Code that does little or no work for each request is optimized for size.
func smallModule(_ path: String, _ dependencies: [Target.Dependency] = [], exclude: [String] = []) -> Target {
    module(path, dependencies, exclude: exclude, settings: [small])
}

/// - Parameter data: folders that the tests read by path.
func tests(_ path: String, _ dependencies: [Target.Dependency], data: [String] = []) -> Target {
    .testTarget(name: name(path), dependencies: dependencies, path: "Tests/\(path)", exclude: data, swiftSettings: strict)
}

func testSupport(_ path: String, _ dependencies: [Target.Dependency]) -> Target {
    .target(name: name(path), dependencies: dependencies, path: "Tests/\(path)", swiftSettings: strict)
}

// Each group depends only on the groups above it, which Tests/Layout checks. Sources/README.md describes the modules.

/// System libraries.
let c: [Target] = [
    library("Sources/C/CCrypt"),
    library("Sources/C/CExpat", pkgConfig: "expat", apt: "libexpat1-dev"),
    library("Sources/C/CHardware"),
    library("Sources/C/CLinux"),
    library("Sources/C/COpenSSL", pkgConfig: "openssl", apt: "libssl-dev"),
    library("Sources/C/CResolver"),
    library("Sources/C/CSystemd", pkgConfig: "libsystemd", apt: "libsystemd-dev"),
    library("Sources/C/CYAML", pkgConfig: "yaml-0.1", apt: "libyaml-dev"),
    library("Sources/C/CZlib", pkgConfig: "zlib", apt: "zlib1g-dev"),
    library("Sources/C/CZstd", pkgConfig: "libzstd", apt: "libzstd-dev"),
]

/// Encodings, the operating system, logs and metrics, etcd's messages.
let base: [Target] = [
    module("Base/Budget", [heap]),
    module("Base/Bytes", ["CHardware"]),
    smallModule("Base/Addresses", ["Bytes"]),
    module("Base/Digests", ["COpenSSL"]),
    module("Base/EtcdAPI", ["Bytes"]),
    module("Base/EtcdJSON", ["Bytes", "EtcdAPI"]),
    module("Base/Host"),
    module("Base/LinuxHost", ["Bytes", "CArguments", "CLinux", "Host", deque], exclude: ["CArguments"]),
    .target(name: "CArguments", path: "Sources/Base/LinuxHost/CArguments"),
    module("Base/Telemetry", ["Bytes", "CZlib", "LinuxHost"]),
]

/// Consensus and storage, with no sockets and no clock.
let core: [Target] = [
    module("Core/PageStore", ["Bytes", "Host"]),
    module("Core/MVCC", ["Bytes", "EtcdAPI", "Host", "PageStore", heap]),
    module("Core/Raft", ["Host", deque]),
    module("Core/Records", ["Bytes", "Digests", "Host", "Raft"]),
    module("Core/StateMachine", ["Bytes", "EtcdAPI", "Host", "MVCC", "Raft", "Records", heap]),
    module("Core/WAL", ["Bytes", "Host", "Raft", "Records"]),
    smallModule("Core/StoredCluster", ["Bytes", "Host", "MVCC", "PageStore", "Raft", "Records", "WAL"]),
    smallModule("Core/MemberControl", ["Bytes", "Raft", "Records"]),
    module(
        "Core/Member",
        [
            "Budget", "Bytes", "EtcdAPI", "Host", "MVCC", "MemberControl", "PageStore", "Raft", "Records", "StateMachine",
            "StoredCluster", "WAL",
        ]),
    smallModule(
        "Core/Rebuild", ["Bytes", "Digests", "EtcdAPI", "Host", "MVCC", "Member", "PageStore", "Raft", "Records", "StateMachine"]),
    smallModule("Core/Pods", ["Bytes", "EtcdAPI", "Host", "Member", "Raft", "Records", "StateMachine", "WAL"]),
    module("Core/Watch", ["Budget", "Bytes", "EtcdAPI", "MVCC", deque]),
]

/// Sockets and protocols, with no knowledge of etcd.
let net: [Target] = [
    module("Net/Polling", ["CLinux", "LinuxHost", nioCore]),
    module("Net/HTTP", ["Budget", "Bytes", "Polling", nioCore, nioHTTP1]),
    module("Net/GRPC", ["Budget", "Bytes", "CZlib", "HTTP", nioCore]),
    module("Net/TLS", ["Addresses", "Bytes", "COpenSSL", "Digests", "Host", "LinuxHost", "Polling", nioCore]),
]

/// Reaching a cluster: shared by the proxy and the tools.
let client: [Target] = [
    module("Client/Balancing", ["Addresses", "Host"]),
    smallModule("Client/Discovery", ["Addresses", "Bytes", "CResolver", "Host"]),
    smallModule("Client/V2API", ["Bytes", "EtcdAPI", "Host", deque]),
    module("Client/Forwarding", ["Balancing", "Bytes", "EtcdAPI", "EtcdJSON", "Host", deque]),
    module(
        "Client/EtcdClient",
        ["Addresses", "Balancing", "Bytes", "EtcdAPI", "Forwarding", "GRPC", "HTTP", "Host", "Polling", "TLS", nioCore]),
]

/// Command lines, configuration, and running as a service.
let process: [Target] = [
    smallModule("Process/CommandLine", ["Bytes", "Host", "LinuxHost", "Telemetry"]),
    smallModule("Process/Configuration", ["Addresses", "Balancing", "Bytes", "CYAML", "CommandLine", "LinuxHost"]),
    smallModule(
        "Process/Daemon",
        [
            "Budget", "Bytes", "CSystemd", "Configuration", "HTTP", "Host", "LinuxHost", "Polling", "TLS", "Telemetry", nioCore,
        ]),
    smallModule(
        "Process/Enrolment",
        ["Addresses", "Bytes", "Digests", "EtcdClient", "GRPC", "HTTP", "Host", "LinuxHost", "Polling", "TLS", nioCore]),
]

/// What the member and the tools both know of a cluster beyond its data.
let cluster: [Target] = [
    smallModule(
        "Cluster/ClusterIdentity",
        ["Bytes", "CommandLine", "Configuration", "Enrolment", "LinuxHost", "Rebuild", "Records", "TLS"]),
    smallModule(
        "Cluster/Formation",
        ["Addresses", "Bytes", "ClusterIdentity", "Digests", "Enrolment", "Member", "Pods", "Rebuild", "Records", "TLS"]),
    smallModule("Cluster/Sharing", ["Bytes", "ClusterIdentity", "Digests", "Enrolment", "Host", "Rebuild", "Records"]),
]

/// `quorate member`.
let server: [Target] = [
    module("Server/Authentication", ["Bytes", "CCrypt", "Host", "LinuxHost", "Polling", "StateMachine", "TLS", nioCore]),
    module("Server/Gateway", ["Budget", "Bytes", "Digests", "EtcdJSON", "GRPC", "HTTP", nioCore, nioWebSocket]),
    module("Server/Tenants", ["Bytes", "Configuration", "EtcdAPI", "Host", "LinuxHost", "MVCC", "StateMachine", "Telemetry"]),
    module(
        "Server/Activity",
        [
            "Addresses", "Bytes", "CommandLine", "Configuration", "EtcdAPI", "EtcdClient", "GRPC", "HTTP", "Host", "LinuxHost",
            "Telemetry", nioCore,
        ]),
    module(
        "Server/ClientAPI",
        [
            "Activity", "Addresses", "Authentication", "Budget", "Bytes", "Digests", "EtcdAPI", "GRPC", "Gateway", "HTTP", "Host",
            "MVCC", "Member", "MemberControl", "Polling", "Raft", "Records", "StateMachine", "Telemetry", "Tenants", "Watch",
            nioCore,
        ]),
    smallModule(
        "Server/Admission",
        [
            "Addresses", "Bytes", "ClientAPI", "ClusterIdentity", "Configuration", "Digests", "Enrolment", "EtcdAPI",
            "EtcdClient", "Formation", "HTTP", "LinuxHost", "Member", "MemberControl", "Pods", "Raft", "Rebuild", "Records",
            "TLS", "Telemetry", nioCore,
        ]),
    module(
        "Server/PeerTransport",
        [
            "Addresses", "Bytes", "CommandLine", "HTTP", "Host", "LinuxHost", "Polling", "Raft", "Records", "Telemetry", "WAL",
            deque, nioCore,
        ]),
    smallModule(
        "Server/MemberDaemon",
        [
            "Activity", "Addresses", "Admission", "Authentication", "Budget", "Bytes", "ClientAPI", "ClusterIdentity",
            "CommandLine", "Configuration", "Daemon", "Digests", "Discovery", "Enrolment", "EtcdAPI", "EtcdClient", "GRPC",
            "Gateway", "HTTP",
            "Host", "LinuxHost", "MVCC", "Member", "MemberControl", "PageStore", "PeerTransport", "Pods", "Polling", "Raft",
            "Rebuild", "Records", "Sharing", "StateMachine", "TLS", "Telemetry", "Tenants", "WAL", "Watch", nioCore,
        ]),
]

/// `quorate proxy`.
let proxy: [Target] = [
    module(
        "Proxy/ProxyTransport",
        [
            "Addresses", "Balancing", "Budget", "Bytes", "EtcdAPI", "EtcdClient", "EtcdJSON", "Forwarding", "GRPC", "HTTP",
            "Host", "LinuxHost", "Polling", "Telemetry", "V2API", deque, nioCore,
        ]),
    smallModule(
        "Proxy/ProxyDaemon",
        [
            "Addresses", "Balancing", "Bytes", "CommandLine", "Configuration", "Daemon", "Discovery", "Enrolment", "EtcdAPI",
            "EtcdClient", "Forwarding", "GRPC", "HTTP", "Host", "LinuxHost", "Polling", "ProxyTransport", "Records", "TLS",
            "Telemetry",
            "V2API", nioCore,
        ]),
]

/// The operator's commands.
let tools: [Target] = [
    smallModule("Tools/Age", ["Bytes", "COpenSSL"]),
    smallModule(
        "Tools/DataFiles",
        [
            "Bytes", "CommandLine", "Configuration", "Digests", "EtcdAPI", "Host", "LinuxHost", "MVCC", "PageStore", "Raft",
            "Records", "StateMachine", "StoredCluster", "WAL",
        ]),
    smallModule(
        "Tools/OfflineMember",
        [
            "Bytes", "CommandLine", "Configuration", "DataFiles", "EtcdAPI", "Host", "LinuxHost", "MVCC", "Member", "PageStore",
            "Raft", "Records", "Telemetry", "WAL",
        ]),
    module(
        "Tools/LoadGenerator",
        [
            "Addresses", "Bytes", "Configuration", "EtcdAPI", "EtcdClient", "GRPC", "HTTP", "Host", "LinuxHost", "MVCC",
            "PageStore", "Polling", "TLS", "Telemetry", nioCore,
        ]),
    smallModule(
        "Tools/LocalHost",
        [
            "Addresses", "Bytes", "CommandLine", "Configuration", "EtcdClient", "HTTP", "LinuxHost", "Polling",
            "TLS", "Telemetry",
            nioCore,
        ]),
    smallModule(
        "Tools/MemberAccess",
        [
            "Addresses", "Bytes", "ClusterIdentity", "CommandLine", "Configuration", "Enrolment", "EtcdClient", "HTTP",
            "LinuxHost", "LocalHost", "MemberControl", "Rebuild", "Records", "TLS", "Telemetry",
        ]),
    smallModule(
        "Tools/Adopt",
        [
            "Addresses", "Bytes", "CommandLine", "Configuration", "Host", "LinuxHost", "LocalHost", "MemberAccess",
            "OfflineMember", "PageStore", "Records", "StateMachine", "TLS",
        ]),
    smallModule(
        "Tools/ClusterAccess",
        [
            "Addresses", "Bytes", "CommandLine", "Configuration", "DataFiles", "Digests", "Discovery", "EtcdAPI", "EtcdClient",
            "Host", "LinuxHost", "LocalHost", "MVCC", "PageStore", "TLS", "Telemetry", "V2API",
        ]),
    smallModule(
        "Tools/Benchmark",
        [
            "Addresses", "Bytes", "ClusterAccess", "CommandLine", "Configuration", "EtcdAPI", "Host", "LoadGenerator", "TLS",
            "Telemetry",
        ]),
    smallModule(
        "Tools/Lifecycle",
        [
            "Addresses", "Backup", "Bytes", "CLinux", "ClusterIdentity", "CommandLine", "Configuration", "Daemon", "DataFiles",
            "Enrolment", "EtcdAPI", "EtcdClient", "Formation", "HTTP", "Host", "LinuxHost", "LocalHost", "MVCC", "Member",
            "MemberAccess", "MemberControl", "OfflineMember", "PageStore", "Pods", "Polling", "Rebuild", "Records", "Restart",
            "StateMachine", "StoredCluster", "TLS", "Telemetry", nioCore,
        ]),
    smallModule(
        "Tools/ObjectStorage",
        [
            "Addresses", "Bytes", "CExpat", "CommandLine", "Digests", "HTTP", "Host", "LinuxHost", "LocalHost", "Polling", "TLS",
            "Telemetry", nioCore,
        ]),
    smallModule(
        "Tools/Backup",
        [
            "Addresses", "Age", "Bytes", "CZstd", "ClusterAccess", "ClusterIdentity", "CommandLine", "Configuration", "Daemon",
            "DataFiles", "Digests", "Enrolment", "EtcdAPI", "EtcdClient", "HTTP", "Host", "LinuxHost", "LocalHost", "MVCC",
            "MemberAccess", "ObjectStorage", "OfflineMember", "PageStore", "Polling", "Rebuild", "Records", "StateMachine",
            "Telemetry", "WAL", nioCore,
        ]),
    smallModule(
        "Tools/Repair",
        [
            "Addresses", "Backup", "Bytes", "ClusterAccess", "CommandLine", "Configuration", "DataFiles", "EtcdAPI", "EtcdClient",
            "Host", "Lifecycle", "LinuxHost", "LocalHost", "MVCC", "Member", "MemberAccess", "OfflineMember", "PageStore", "Raft",
            "Rebuild", "Records", "StoredCluster", "WAL",
        ]),
    smallModule(
        "Tools/Restart",
        [
            "Addresses", "Bytes", "ClusterIdentity", "CommandLine", "Configuration", "Daemon", "HTTP", "Host", "LinuxHost",
            "LocalHost", "MemberAccess", "MemberControl", "Raft", "Records", "TLS",
        ]),
    smallModule(
        "Tools/Status",
        [
            "Addresses", "Backup", "Bytes", "ClusterAccess", "ClusterIdentity", "CommandLine", "Configuration", "Daemon",
            "Enrolment", "EtcdAPI", "EtcdClient", "HTTP", "Host", "LinuxHost", "LocalHost", "MemberAccess", "MemberControl",
            "Polling", "Rebuild", "Records", "TLS", "Telemetry", nioCore,
        ]),
    smallModule(
        "Tools/Utl",
        [
            "Bytes", "CommandLine", "Configuration", "DataFiles", "EtcdAPI", "Host", "LinuxHost", "MVCC", "PageStore", "Raft",
            "Records", "Telemetry", "WAL",
        ]),
    smallModule(
        "Tools/Ctl",
        [
            "Addresses", "Backup", "Bytes", "ClusterAccess", "CommandLine", "Configuration", "Daemon", "EtcdAPI", "EtcdClient",
            "Host", "LinuxHost", "LoadGenerator", "LocalHost", "MemberAccess", "Records", "Telemetry", "Utl", "V2API", "WAL",
        ]),
    smallModule(
        "Tools/Console",
        [
            "Addresses", "Backup", "Budget", "Bytes", "CConsolePage", "ClusterAccess", "CommandLine", "Configuration", "Ctl",
            "Digests", "EtcdAPI", "EtcdClient", "HTTP", "LinuxHost", "LocalHost", "MemberAccess", "MemberControl", "Polling",
            "TLS", nioCore,
        ], exclude: ["CConsolePage"]),
    .target(name: "CConsolePage", path: "Sources/Tools/Console/CConsolePage", exclude: ["web"]),
]

let programDependencies: [Target.Dependency] = [
    "Adopt", "Backup", "Benchmark", "Bytes", "CommandLine", "Configuration", "Console", "Ctl", "Daemon", "Enrolment", "Lifecycle",
    "LinuxHost",
    "LocalHost", "MemberDaemon", "OfflineMember", "ProxyDaemon", "Repair", "Restart", "Status", "TLS", "Telemetry", "Utl",
]

/// One file to install: the Swift runtime is linked statically, and the C libraries come from the host's packages.
let programLinkerFlags: [String] = [
    "-static-stdlib", "-no-toolchain-stdlib-rpath", "-use-ld=lld", "-Xlinker", "--no-export-dynamic", "-Xlinker", "-z",
    "-Xlinker", "pack-relative-relocs", "-Xlinker", "--icf=safe",
]

let program: Target = .executableTarget(
    name: "quorate", dependencies: programDependencies, swiftSettings: shipped + [small],
    linkerSettings: [.unsafeFlags(programLinkerFlags, .when(configuration: .release))])

// Nothing below is shipped.

let unitTests: [Target] = [
    tests("Base/AddressesTests", ["Addresses"]),
    tests("Base/BudgetTests", ["Budget"]),
    tests("Base/BytesTests", ["Bytes", "Host"]),
    tests("Base/DigestsTests", ["Digests"]),
    tests("Base/EtcdAPITests", ["Addresses", "Bytes", "EtcdAPI", "Host"], data: ["Fixtures"]),
    tests("Base/EtcdJSONTests", ["Bytes", "EtcdAPI", "EtcdJSON", "Host"]),
    tests("Base/LinuxHostTests", ["Host", "LinuxHost"]),
    tests("Base/TelemetryTests", ["Bytes", "Telemetry"], data: ["Fixtures"]),
    tests(
        "Core/MemberTests",
        [
            "Bytes", "EtcdAPI", "Host", "LinuxHost", "MVCC", "Member", "MemberControl", "PageStore", "Raft", "Records",
            "Simulation", "StateMachine", "StoredCluster", "WAL",
        ]),
    tests("Core/PageStoreTests", ["Bytes", "Host", "LinuxHost", "PageStore", "Simulation"], data: ["Fixtures"]),
    tests("Core/RaftTests", ["Host", "Raft", "Simulation"], data: ["Scripts"]),
    tests("Core/RecordsTests", ["Bytes", "Host", "Raft", "Records", "Simulation"]),
    tests("Core/StateMachineTests", ["Bytes", "EtcdAPI", "Host", "Raft", "Records", "StateMachine"]),
    testSupport("Core/StoreTestKit", ["EtcdAPI", "Host", "MVCC", "PageStore", "Simulation"]),
    tests("Core/MVCCTests", ["Bytes", "EtcdAPI", "Host", "MVCC", "Simulation", "StoreTestKit"]),
    tests("Core/WALTests", ["Bytes", "Host", "Raft", "Records", "Simulation", "WAL"], data: ["Fixtures"]),
    tests("Core/WatchTests", ["Budget", "EtcdAPI", "Host", "MVCC", "Simulation", "StoreTestKit", "Watch"]),
    testSupport("Net/HTTPTestKit", ["CNGHTTP2", "HTTP", nioCore, nioEmbedded]),
    tests("Net/GRPCTests", ["Budget", "Bytes", "CZlib", "GRPC", "HTTP", "HTTPTestKit", "Polling", "Simulation", nioCore]),
    tests(
        "Net/HTTPTests",
        ["Budget", "Bytes", "CNGHTTP2", "HTTP", "HTTPTestKit", "Polling", "Simulation", nioCore, nioEmbedded, nioPosix]),
    tests("Net/PollingTests", ["Host", "Polling", nioCore, nioPosix]),
    tests("Net/TLSTests", ["Addresses", "COpenSSL", "TLS", nioCore, nioEmbedded, nioPosix]),
    tests("Client/BalancingTests", ["Addresses", "Balancing", "Host", "Simulation"]),
    tests("Client/DiscoveryTests", ["Addresses", "Discovery", "Host"]),
    tests(
        "Client/ForwardingTests", ["Addresses", "Balancing", "Bytes", "EtcdAPI", "EtcdJSON", "Forwarding", "Host", "Simulation"]),
    tests(
        "Client/V2APITests",
        ["Bytes", "ClusterAccess", "ClusterSimulation", "CommandLine", "EtcdAPI", "Host", "Simulation", "V2API"]),
    tests("Process/CommandLineTests", ["Bytes", "CommandLine"]),
    tests("Process/ConfigurationTests", ["Bytes", "CommandLine", "Configuration"], data: ["Fixtures"]),
    tests("Process/DaemonTests", ["Configuration", "Daemon", "HTTP", "Host", "TLS"]),
    tests("Process/EnrolmentTests", ["Addresses", "Enrolment", "TLS"]),
    tests("Cluster/ClusterIdentityTests", ["Bytes", "ClusterIdentity", "Rebuild", "Records"]),
    tests("Cluster/FormationTests", ["Bytes", "ClusterIdentity", "Enrolment", "Formation", "Host", "Records"]),
    tests("Server/TenantsTests", ["Bytes", "Configuration", "EtcdAPI", "Host", "MVCC", "StoreTestKit", "Tenants"]),
    tests("Server/ActivityTests", ["Activity", "Bytes", "EtcdAPI", "GRPC", "Host"]),
    tests("Server/AdmissionTests", ["Addresses", "Admission", "Enrolment", "Member", "Records"]),
    tests("Server/AuthenticationTests", ["Authentication", "Bytes", "Host", "StateMachine", "TLS"]),
    tests(
        "Server/ClientAPITests",
        [
            "Authentication", "Bytes", "ClientAPI", "EtcdAPI", "GRPC", "HTTP", "HTTPTestKit", "Host", "MVCC", "Member", "Raft",
            "Records", "StateMachine", "StoreTestKit", "Telemetry", "Watch", nioCore, nioEmbedded,
        ]),
    tests(
        "Server/PeerTransportTests",
        [
            "Bytes", "HTTP", "Host", "LinuxHost", "PeerTransport", "Polling", "Raft", "Records", "Simulation", "Telemetry", "WAL",
            nioCore,
            nioHTTP1, nioPosix,
        ], data: ["Fixtures"]),
    tests("Server/MemberDaemonTests", ["Configuration", "Host", "MemberDaemon", "Records"]),
    tests(
        "Proxy/ProxyDaemonTests",
        ["Addresses", "Balancing", "Configuration", "Daemon", "EtcdAPI", "Host", "Polling", "ProxyDaemon"]),
    tests(
        "Proxy/ProxyTransportTests",
        [
            "Addresses", "Balancing", "Bytes", "EtcdAPI", "EtcdClient", "GRPC", "HTTP", "HTTPTestKit", "Host", "Polling",
            "ProxyTransport", "Simulation", "Telemetry", nioCore, nioPosix,
        ]),
    tests("Tools/AdoptTests", ["Adopt", "CommandLine", "LocalHost", "Records"]),
    tests("Tools/AgeTests", ["Age", "Bytes", "Host", "Simulation"]),
    tests(
        "Tools/BackupTests",
        [
            "Backup", "Bytes", "ClusterAccess", "CommandLine", "DataFiles", "EtcdAPI", "EtcdClient", "Host", "MVCC", "PageStore",
            "Records", "Simulation", "StoreTestKit",
        ]),
    tests("Tools/ConsoleTests", ["Console", "Ctl", "EtcdAPI"]),
    tests("Tools/CtlTests", ["Bytes", "ClusterAccess", "CommandLine", "Configuration", "Ctl", "EtcdAPI", "Host"]),
    tests(
        "Tools/LoadGeneratorTests",
        ["Addresses", "Bytes", "EtcdAPI", "GRPC", "HTTP", "HTTPTestKit", "Host", "LoadGenerator", nioCore, nioEmbedded]),
    tests("Tools/ObjectStorageTests", ["Bytes", "HTTP", "Host", "ObjectStorage", "TLS", nioCore, nioHTTP1, nioPosix]),
    tests("Tools/RepairTests", ["Bytes", "CommandLine", "EtcdAPI", "Member", "Records", "Repair"]),
    tests("Tools/RestartTests", ["CommandLine", "Host", "MemberAccess", "MemberControl", "Restart"]),
    tests("Tools/StatusTests", ["Bytes", "EtcdClient", "LocalHost", "MemberAccess", "MemberControl", "Status"]),
    tests(
        "Tools/UtlTests",
        [
            "Bytes", "ClusterSimulation", "CommandLine", "Configuration", "DataFiles", "EtcdAPI", "Host", "OfflineMember",
            "PageStore", "Raft", "Records", "Simulation", "Utl",
        ]),
    testSupport("Simulator/Simulation", ["Host"]),
    testSupport(
        "Simulator/ClusterSimulation",
        [
            "Addresses", "Balancing", "Bytes", "EtcdAPI", "Forwarding", "Host", "MVCC", "Member", "PageStore", "PeerTransport",
            "Raft", "Rebuild", "Records", "Simulation", "StateMachine", "WAL", "Watch",
        ]),
    tests(
        "Simulator/ClusterSimulationTests",
        [
            "Addresses", "Balancing", "ClusterIdentity", "ClusterSimulation", "DataFiles", "EtcdAPI", "Host", "MVCC", "Member",
            "MemberControl", "OfflineMember", "PageStore", "Raft", "Rebuild", "Records", "Simulation", "WAL",
        ]),
    tests(
        "Simulator/PodSimulationTests",
        ["ClusterSimulation", "DataFiles", "EtcdAPI", "Host", "Member", "Pods", "Raft", "Records", "Simulation", "StateMachine"]),
    tests(
        "Simulator/FleetSimulationTests",
        [
            "Addresses", "Balancing", "ClientAPI", "EtcdAPI", "Forwarding", "Host", "ProxyTransport", "Simulation", "Telemetry",
            nioCore, nioEmbedded,
        ]),
    tests("Simulator/RotationSimulationTests", ["Bytes", "Enrolment", "Host", "LinuxHost", "Simulation", "TLS"]),
    tests(
        "Simulator/SharingSimulationTests",
        ["Bytes", "ClusterIdentity", "Enrolment", "Host", "Rebuild", "Records", "Sharing", "Simulation"]),
    tests(
        "Simulator/FormationSimulationTests",
        [
            "Addresses", "Admission", "ClusterIdentity", "ClusterSimulation", "Enrolment", "EtcdAPI", "Formation", "Host",
            "Member", "Pods",
            "Records", "Simulation",
        ]),
    tests("Simulator/SimulationTests", ["Host", "Simulation"]),
]

let simulatorDependencies: [Target.Dependency] = ["ClusterSimulation", "Host"]
let benchmarkDependencies: [Target.Dependency] = [
    "Addresses", "Bytes", "Host", "LinuxHost", "LoadGenerator", "MVCC", "PageStore", "Raft", "Records", "StateMachine", "WAL",
]
let fuzzDependencies: [Target.Dependency] = [
    "Addresses", "Age", "Backup", "Bytes", "ClusterAccess", "CommandLine", "EtcdAPI", "EtcdJSON", "GRPC", "HTTP", "HTTPTestKit",
    "Host", "LinuxHost", "MVCC", "Member", "PageStore", "PeerTransport", "Raft", "Records", "Simulation", "V2API", "WAL", nioCore,
    nioEmbedded,
]

/// SwiftPM warns of a pinned package that no target names. The condition keeps these out of the build.
let pinnedOnly: [Target.Dependency] = [("Atomics", "swift-atomics"), ("SystemPackage", "swift-system")].map {
    .product(name: $0, package: $1, condition: .when(platforms: [.wasi]))
}

let development: [Target] = [
    .testTarget(
        name: "LayoutTests", dependencies: ["Bytes", "Host", "LinuxHost"] + pinnedOnly, path: "Tests/Layout",
        swiftSettings: strict),
    // An independent HTTP/2 implementation to test against. With `pkgConfig`, every build would warn if it is missing.
    library("Tests/C/CNGHTTP2"),
    .executableTarget(
        name: "quorate-simulate", dependencies: simulatorDependencies, path: "Tests/Simulator/quorate-simulate",
        swiftSettings: strict,
        // Calls into a statically linked runtime cost less.
        linkerSettings: [.unsafeFlags(["-static-stdlib", "-use-ld=lld"], .when(configuration: .release))]),
    .executableTarget(
        name: "quorate-bench", dependencies: benchmarkDependencies, path: "Tests/Benchmarks", swiftSettings: strict),
]

/// The fuzz targets are a test suite that runs their seeds. `make fuzz` names libFuzzer's archive, which makes them an executable.
func fuzzing(libFuzzer: String?) -> [Target] {
    guard let libFuzzer else {
        return [
            .testTarget(
                name: "FuzzingTests", dependencies: fuzzDependencies, path: "Tests/Fuzzing", exclude: ["main.swift", "run"],
                swiftSettings: strict)
        ]
    }
    return [
        library("Tests/C/CLibFuzzer"),
        .executableTarget(
            name: "quorate-fuzz", dependencies: fuzzDependencies + ["CLibFuzzer"], path: "Tests/Fuzzing",
            exclude: ["FuzzSeedTests.swift", "run"], swiftSettings: strict,
            linkerSettings: [.unsafeFlags(["-use-ld=lld", "-Xlinker", libFuzzer]), .linkedLibrary("stdc++")]),
    ]
}

let groups: [[Target]] = [c, base, core, net, client, process, cluster, server, proxy, tools, [program], unitTests, development]

let package = Package(
    name: "quorate",
    products: [
        .executable(name: "quorate", targets: ["quorate"]), .executable(name: "quorate-bench", targets: ["quorate-bench"]),
        .executable(name: "quorate-simulate", targets: ["quorate-simulate"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio.git", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-collections.git", exact: "1.6.0"),
        // swift-nio accepts any later version of these two.
        .package(url: "https://github.com/apple/swift-atomics.git", exact: "1.3.0"),
        .package(url: "https://github.com/apple/swift-system.git", exact: "1.8.1"),
    ],
    targets: groups.flatMap { $0 } + fuzzing(libFuzzer: Context.environment["QUORATE_LIBFUZZER"]))
