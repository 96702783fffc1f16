import Glibc
import Testing

@testable import Configuration

/// Command lines, variables and files that were damaged at random end in a configuration or a message. A trap ends the test run.
struct MutationTests {
    private static let seeds: [UInt64] = [1, 2]
    /// Mutations for each seed. `QUORATE_MUTATIONS=100000` looks for longer.
    private static let count = getenv("QUORATE_MUTATIONS").flatMap { Int(String(cString: $0)) } ?? 40
    private static let words = [
        "=", ",", ":", "//", "http://", "unix:", "[", "]", "{", "}", "&a", "*a", "<<: ", "\n", "\r\n", "\t", "\"", "'", "\\", "%",
        "é", "\u{301}",
        "\u{FEFF}", "\u{0}", "-", "--", "0", "99999999999999999999", "-9223372036854775808", "1e999", "ns", "h", "=true",
        "AllAlpha=true", "#", "---", "|",
    ]

    private static func mutated(_ text: String, _ generator: inout SplitMix) -> [UInt8] {
        var bytes = Array(text.utf8)
        for _ in 0..<Int(generator.next() % 4 + 1) {
            let place = bytes.isEmpty ? 0 : Int(generator.next() % UInt64(bytes.count + 1))
            switch generator.next() % 5 {
            case 0: bytes.insert(contentsOf: Array(words[Int(generator.next() % UInt64(words.count))].utf8), at: place)
            case 1: bytes.removeSubrange(place..<min(bytes.count, place + Int(generator.next() % 8)))
            case 2 where place < bytes.count: bytes[place] = UInt8(truncatingIfNeeded: generator.next())
            case 3: bytes.insert(contentsOf: bytes[place..<min(bytes.count, place + Int(generator.next() % 40))], at: place)
            default: bytes.insert(UInt8(truncatingIfNeeded: generator.next()), at: place)
            }
        }
        return bytes
    }

    @Test(arguments: seeds) func damagedFilesEndInAnAnswer(seed: UInt64) {
        var generator = SplitMix(state: seed)
        let sample = """
            name: &n s1
            listen-client-urls: http://127.0.0.1:2379,unix://a
            initial-cluster: s1=http://127.0.0.1:2380,s2=http://[::1]:2380
            feature-gates: InitialCorruptCheck=true
            grpc-keepalive-interval: 5000000000
            log-rotation-config-json: '{"maxsize": 1}'
            client-transport-security: {cert-file: a, key-file: b, allowed-cn: [x, y]}
            auto-compaction-retention: "5m"
            limits: {default: {lease-ttl: 1h}, users: {a: {watchers: 5}}, prefixes: {/a/: {bytes: 1MiB}}}

            """
        for _ in 0..<Self.count {
            let bytes = Self.mutated(sample, &generator)
            let inputs = ConfigurationInputs(
                arguments: ["--config-file=f"], environment: [:],
                readFile: { _ throws(ConfigurationInputs.FileProblem) in bytes },
                defaultHost: { "10.0.0.1" })
            guard
                case .run(let configuration, _)? = try? readMemberConfiguration(
                    inputs, version: BuildVersion(version: "", revision: ""))
            else { continue }
            _ = try? configuration.verifyBootstrap { _ in nil }
            _ = try? configuration.asProxy()
        }
    }

    @Test(arguments: seeds) func damagedCommandLinesAndVariablesEndInAnAnswer(seed: UInt64) {
        var generator = SplitMix(state: seed)
        let settings = SettingsTable().flagsByName
        for _ in 0..<Self.count {
            let setting = settings[Int(generator.next() % UInt64(settings.count))]
            let value = String(decoding: Self.mutated(setting.target.read(MemberConfiguration()), &generator), as: UTF8.self)
            let flag = String(decoding: Self.mutated("--\(setting.name)=\(value)", &generator), as: UTF8.self)
            for request in [
                try? request(["--\(setting.name)", value]), try? request([flag]),
                try? request(environment: [setting.environmentVariable: value]),
            ] {
                guard case .run(let configuration, _)? = request else { continue }
                _ = try? configuration.verifyBootstrap { _ in nil }
                _ = configuration.autoCompaction
            }
        }
    }
}
