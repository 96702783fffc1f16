// swift-tools-version: 6.2
import PackageDescription

let strict: [SwiftSetting] = [.treatAllWarnings(as: .error)]
/// Without an engine for regular expressions that no room needs: see Sources/Bytes/TextSearch.swift.
let strictRoom = strict + [.unsafeFlags(["-Xfrontend", "-disable-implicit-string-processing-module-import"])]

func nio(_ product: String) -> Target.Dependency { .product(name: product, package: "swift-nio") }
let nioCore = nio("NIOCore")
let nioPosix = nio("NIOPosix")
let nioHTTP1 = nio("NIOHTTP1")
let nioWebSocket = nio("NIOWebSocket")
let nioEmbedded = nio("NIOEmbedded")

func room(_ name: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(name: name, dependencies: dependencies, swiftSettings: strictRoom)
}

/// What runs once for a command, or once at a start, is better small than fast.
func smallRoom(_ name: String, _ dependencies: [Target.Dependency]) -> Target {
    let small = SwiftSetting.unsafeFlags(["-Osize"], .when(configuration: .release))
    return .target(name: name, dependencies: dependencies, swiftSettings: strictRoom + [small])
}

/// Files that tests read by path are no sources.
func tests(_ name: String, _ dependencies: [Target.Dependency], data: [String] = []) -> Target {
    .testTarget(name: name, dependencies: dependencies, exclude: data, swiftSettings: strict)
}

// Arrows point down only; Sources/README.md tells what each room is for.
let rooms: [Target] = [
    .systemLibrary(name: "CCrypt"),
    .systemLibrary(name: "CExpat", pkgConfig: "expat", providers: [.apt(["libexpat1-dev"])]),
    .systemLibrary(name: "CHardware"),
    .systemLibrary(name: "CLinux"),
    .systemLibrary(name: "COpenSSL", pkgConfig: "openssl", providers: [.apt(["libssl-dev"])]),
    .systemLibrary(name: "CResolver"),
    .systemLibrary(name: "CSystemd", pkgConfig: "libsystemd", providers: [.apt(["libsystemd-dev"])]),
    .systemLibrary(name: "CYAML", pkgConfig: "yaml-0.1", providers: [.apt(["libyaml-dev"])]),
    .systemLibrary(name: "CZstd", pkgConfig: "libzstd", providers: [.apt(["libzstd-dev"])]),
    .systemLibrary(name: "CZlib", pkgConfig: "zlib", providers: [.apt(["zlib1g-dev"])]),
    room("Bytes", ["CHardware"]),
    room("Digests", ["COpenSSL"]),
    smallRoom("Age", ["Bytes", "COpenSSL"]),
    room("Host"),
    room("Budget", [.product(name: "HeapModule", package: "swift-collections")]),
    room("Raft", ["Host"]),
    room("EtcdAPI", ["Bytes"]),
    room("Records", ["Bytes", "Digests", "Raft"]),
    room("WAL", ["Raft", "Records", "Host", "Bytes"]),
    room("PageStore", ["Host", "Bytes"]),
    room("Backend", ["PageStore"]),
    room("MVCC", ["Backend", "PageStore", "EtcdAPI", "Bytes"]),
    room("Watch", ["MVCC", "EtcdAPI", "Budget", "Bytes"]),
    room("Lease", ["Host", "Bytes"]),
    room("Membership", ["Raft", "Records", "Bytes"]),
    room("StateMachine", ["MVCC", "Backend", "Lease", "Membership", "EtcdAPI", "Records", "Raft", "Host", "Bytes"]),
    room(
        "Member",
        [
            "StateMachine", "WAL", "MVCC", "Backend", "PageStore", "Lease", "Membership", "EtcdAPI", "Records", "Raft", "Host",
            "Budget", "Bytes",
        ]),
    room("Balancing", ["Host"]),
    room("Discovery", ["Balancing", "Bytes", "CResolver"]),
    room("LinuxHost", ["Host", "CLinux"]),
    room("Systemd", ["CSystemd", "LinuxHost", "Telemetry", "Host"]),
    room("Polling", ["LinuxHost", "CLinux", nioCore]),
    room("HTTP2", ["Budget", "Bytes", "Polling", nioCore, nioHTTP1]),
    room("TLS", ["Bytes", "COpenSSL", nioCore, nioPosix]),
    room("Authentication", ["StateMachine", "TLS", "CCrypt", "Host", "Bytes", nioCore, nioPosix]),
    room("GRPC", ["HTTP2", "Budget", "Bytes", "CZlib", nioCore]),
    room("Telemetry", ["CZlib"]),
    room("Gateway", ["GRPC", "HTTP2", "Budget", "EtcdAPI", "Digests", "Bytes", nioCore, nioWebSocket]),
    smallRoom("Configuration", ["Balancing", "Bytes", "CYAML"]),
    room(
        "ClientAPI",
        [
            "Authentication", "Gateway", "GRPC", "HTTP2", "Member", "Watch", "MVCC", "StateMachine", "PageStore", "EtcdAPI",
            "Records", "Raft",
            "Telemetry", "Host", "Budget", "Bytes", "Digests", "Polling", nioCore,
        ]),
    room("Daemon", ["Budget", "Configuration", "HTTP2", "LinuxHost", "Systemd", "Telemetry"]),
    room(
        "MemberDaemon",
        [
            "ClientAPI", "Authentication", "EtcdClient", "Balancing", "Digests", "Gateway", "Daemon", "GRPC", "HTTP2", "TLS",
            "Member",
            "Watch", "MVCC", "Backend",
            "PageStore", "StateMachine",
            "WAL",
            "EtcdAPI", "Records", "Raft", "Membership", "PeerTransport", "LinuxHost", "Host", "Systemd", "Telemetry",
            "Configuration", "Discovery", "Budget", "Bytes", "Polling", nioCore, nioPosix,
        ]),
    room(
        "PeerTransport",
        ["HTTP2", "WAL", "Records", "Raft", "Telemetry", "Host", "Bytes", "Polling", nioCore, nioPosix, nioHTTP1]),
    room("Forwarding", ["Balancing", "EtcdAPI", "Host", "Bytes"]),
    room(
        "EtcdClient",
        ["Forwarding", "Balancing", "GRPC", "HTTP2", "TLS", "EtcdAPI", "Host", "Bytes", "Polling", nioCore]),
    room(
        "ProxyTransport",
        [
            "EtcdClient", "Forwarding", "Balancing", "GRPC", "HTTP2", "Polling", "TLS", "EtcdAPI", "Telemetry", "Host", "Bytes",
            "Budget", nioCore, nioHTTP1,
        ]),
    room(
        "ProxyDaemon",
        [
            "ProxyTransport", "EtcdClient", "Polling", "Daemon", "Balancing", "EtcdAPI", "Records", "GRPC", "HTTP2", "TLS",
            "Telemetry", "Configuration", "Discovery", "Systemd", "LinuxHost", "Host", "Budget", "Bytes", nioCore, nioPosix,
        ]),
    room(
        "LoadGenerator",
        [
            "EtcdClient", "Balancing", "GRPC", "HTTP2", "TLS", "EtcdAPI", "MVCC", "Backend", "PageStore", "LinuxHost", "Host",
            "Configuration", "Telemetry", "Bytes", "Polling", nioCore,
        ]),
    smallRoom(
        "ObjectStorage",
        ["Balancing", "HTTP2", "TLS", "Telemetry", "Digests", "Bytes", "CExpat", "Polling", nioCore]),
    room("Simulation", ["Host"]),
    room(
        "ClusterSimulation",
        [
            "Simulation", "Member", "Membership", "Watch", "StateMachine", "MVCC", "Backend", "PageStore", "WAL", "Forwarding",
            "Balancing", "PeerTransport",
            "EtcdAPI", "Records", "Raft", "Host", "Bytes",
        ]),
    smallRoom(
        "Commands",
        [
            "Age", "ObjectStorage", "Backend", "Balancing", "Bytes", "Configuration", "EtcdAPI", "PageStore", "LinuxHost", "Host",
            "Member", "Membership",
            "Raft", "Records", "WAL", "ProxyTransport", "EtcdClient", "LoadGenerator", "Discovery", "CZstd", "Systemd", "HTTP2",
            "TLS", "Digests", "Telemetry", "Polling", nioCore, "MVCC",
        ]),
    .executableTarget(
        name: "quorate",
        dependencies: [
            "MemberDaemon", "ProxyDaemon", "Daemon", "Commands", "Configuration", "LinuxHost", "Systemd", "Telemetry", "TLS",
        ],
        swiftSettings: strictRoom,
        linkerSettings: [
            // One file to install: Swift's runtime inside, the C libraries from the host's packages.
            .unsafeFlags(
                [
                    "-static-stdlib", "-no-toolchain-stdlib-rpath", "-use-ld=lld", "-Xlinker", "--no-export-dynamic", "-Xlinker",
                    "-z", "-Xlinker", "pack-relative-relocs", "-Xlinker", "--icf=safe",
                    // What requests and starts call stands together: see Tests/Conformance/order_functions.py.
                    "-Xlinker", "--symbol-ordering-file=\(Context.packageDirectory)/packaging/function-order", "-Xlinker",
                    "--no-warn-symbol-ordering",
                ],
                .when(configuration: .release))
        ]),
    .executableTarget(
        name: "quorate-simulate", dependencies: ["ClusterSimulation", "Host"], path: "Sources/Simulate", swiftSettings: strict,
        // Calls into Swift's runtime cost less where it is part of the program.
        linkerSettings: [.unsafeFlags(["-static-stdlib", "-use-ld=lld"], .when(configuration: .release))]),
    .executableTarget(
        name: "quorate-bench",
        dependencies: [
            "LoadGenerator", "Balancing", "EtcdAPI", "PageStore", "MVCC", "WAL", "Records", "Raft", "Lease", "LinuxHost", "Host",
            "Bytes",
        ],
        path: "Sources/Benchmarks", swiftSettings: strict),
]

let suites: [Target] = [
    // The other side in tests of HTTP/2.
    .systemLibrary(name: "CNGHTTP2", path: "Tests/CNGHTTP2", pkgConfig: "libnghttp2", providers: [.apt(["libnghttp2-dev"])]),
    .target(
        name: "HTTPTestKit", dependencies: ["HTTP2", "CNGHTTP2", nioCore, nioEmbedded], path: "Tests/HTTPTestKit",
        swiftSettings: strict),
    tests("BalancingTests", ["Balancing", "Host"]),
    tests("DiscoveryTests", ["Discovery", "Balancing", "Host"]),
    tests("ProxyDaemonTests", ["ProxyDaemon", "Balancing", "EtcdAPI", "Host"]),
    tests(
        "ProxyTransportTests",
        [
            "ProxyTransport", "EtcdClient", "Polling", "Balancing", "GRPC", "HTTP2", "HTTPTestKit", "EtcdAPI", "Telemetry",
            "Host", "Bytes", nioCore, nioPosix,
        ]),
    tests("PollingTests", ["Polling", "Host", nioCore, nioPosix]),
    tests("ForwardingTests", ["Forwarding", "Balancing", "EtcdAPI", "Host", "Bytes"]),
    tests("BudgetTests", ["Budget"]),
    tests("BytesTests", ["Bytes", "Host"]),
    tests("AuthenticationTests", ["Authentication", "StateMachine", "Bytes", "Host"]),
    tests("GatewayTests", ["Gateway", "EtcdAPI", "Bytes", "Host"]),
    tests("DigestsTests", ["Digests"]),
    tests("AgeTests", ["Age", "Bytes", "Digests", "Host", "CZlib"]),
    tests("RecordsTests", ["Records", "Raft", "Bytes", "Host"]),
    tests("EtcdAPITests", ["EtcdAPI", "Bytes", "Host"], data: ["Fixtures"]),
    tests("RaftTests", ["Raft", "Host", "Simulation"], data: ["Scripts"]),
    tests("WALTests", ["WAL", "Records", "Raft", "Host", "Bytes", "Simulation"], data: ["Fixtures"]),
    tests("PageStoreTests", ["PageStore", "Host", "LinuxHost", "Simulation"], data: ["Fixtures"]),
    tests("MVCCTests", ["MVCC", "Host"]),
    .target(
        name: "StoreTestKit", dependencies: ["MVCC", "Backend", "PageStore", "EtcdAPI", "Host", "Simulation"],
        path: "Tests/StoreTestKit", swiftSettings: strict),
    tests("StoreTests", ["StoreTestKit", "MVCC", "EtcdAPI", "Host", "Bytes"]),
    tests("WatchTests", ["StoreTestKit", "Watch", "MVCC", "EtcdAPI", "Budget", "Host"]),
    tests(
        "MemberTests",
        [
            "Member", "Membership", "StateMachine", "WAL", "MVCC", "Backend", "PageStore", "EtcdAPI", "Records", "Raft", "Host",
            "Bytes", "Simulation", "LinuxHost",
        ]),
    tests(
        "ClientAPITests",
        [
            "ClientAPI", "Authentication", "StateMachine", "HTTP2", "GRPC", "HTTPTestKit", "StoreTestKit", "Telemetry", "Member",
            "MVCC", "Watch", "EtcdAPI", "Records", "Host", nioCore, nioEmbedded, "Bytes",
        ]),
    tests(
        "ClusterSimulationTests",
        ["ClusterSimulation", "Member", "MVCC", "Simulation", "EtcdAPI", "Records", "Raft", "Host"]),
    tests("MembershipTests", ["Membership", "Records", "Raft"]),
    tests(
        "LoadGeneratorTests",
        ["LoadGenerator", "HTTPTestKit", "Balancing", "GRPC", "HTTP2", "EtcdAPI", "Host", "Bytes", nioCore, nioEmbedded]),
    tests("LeaseTests", ["Lease", "Bytes", "Host"]),
    tests("LinuxHostTests", ["LinuxHost", "Host"]),
    tests(
        "CommandsTests",
        [
            "Commands", "ClusterSimulation", "Bytes", "EtcdAPI", "Host", "MVCC", "Member", "PageStore", "Raft", "Records",
            "Simulation", "StoreTestKit",
            "Configuration",
        ]),
    tests("SystemdTests", ["Systemd", "Host"]),
    tests("SimulationTests", ["Simulation", "Host"]),
    tests("HTTP2Tests", ["Budget", "Bytes", "HTTP2", "HTTPTestKit", "CNGHTTP2", nioCore, nioPosix, nioEmbedded, "Polling"]),
    tests("GRPCTests", ["Budget", "Bytes", "HTTP2", "GRPC", "HTTPTestKit", "CNGHTTP2", "CZlib", "Polling", nioCore]),
    tests("TLSTests", ["TLS", "COpenSSL", nioCore, nioPosix, nioEmbedded]),
    tests(
        "ObjectStorageTests",
        ["ObjectStorage", "HTTP2", "TLS", "Digests", "Bytes", "Host", nioCore, nioPosix, nioHTTP1]),
    tests(
        "PeerTransportTests",
        [
            "PeerTransport", "HTTP2", "WAL", "Records", "Raft", "Telemetry", "Host", "Bytes", "Simulation", "Polling", nioCore,
            nioPosix,
        ],
        data: ["Fixtures"]),
    tests("ConfigurationTests", ["Configuration"], data: ["Fixtures"]),
    tests("TelemetryTests", ["Telemetry"], data: ["Fixtures"]),
]

/// The fuzz targets are a test suite that runs their seeds. `make fuzz` names libFuzzer's archive, which makes them an executable instead.
func fuzzing(libFuzzer: String?) -> [Target] {
    let dependencies: [Target.Dependency] = [
        "Age", "Backend", "Bytes", "Commands", "EtcdAPI", "Gateway", "GRPC", "Host", "HTTP2", "HTTPTestKit", "LinuxHost",
        "Member",
        "MVCC", "PageStore", "PeerTransport", "Raft", "Records", "Simulation", "WAL", nioCore, nioEmbedded,
    ]
    guard let libFuzzer else {
        return [
            .testTarget(
                name: "FuzzingTests", dependencies: dependencies, path: "Tests/Fuzzing", exclude: ["main.swift", "run"],
                swiftSettings: strict)
        ]
    }
    return [
        .systemLibrary(name: "CLibFuzzer", path: "Tests/CLibFuzzer"),
        .executableTarget(
            name: "quorate-fuzz", dependencies: dependencies + ["CLibFuzzer"], path: "Tests/Fuzzing",
            exclude: ["FuzzSeedTests.swift", "run"], swiftSettings: strict,
            linkerSettings: [.unsafeFlags(["-use-ld=lld", "-Xlinker", libFuzzer]), .linkedLibrary("stdc++")]),
    ]
}

let package = Package(
    name: "quorate",
    products: [
        .executable(name: "quorate", targets: ["quorate"]), .executable(name: "quorate-bench", targets: ["quorate-bench"]),
        .executable(name: "quorate-simulate", targets: ["quorate-simulate"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio.git", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-collections.git", from: "1.6.0"),
    ],
    targets: rooms + suites + fuzzing(libFuzzer: Context.environment["QUORATE_LIBFUZZER"]))
