import Bytes
import CommandLine
import Configuration

/// Reads a daemon's configuration without the settings that the daemon would refuse: it may still run with an earlier version of
/// the file. The daemon's own parser stops at the first error, so it is run on subsets to find the setting at fault.
struct TolerantReader {
    typealias Parser<Value> = (_ arguments: [String], _ environment: [String: String], _ file: [UInt8]) throws -> Value

    /// Each with a note that has its place, key and cause, and no secret.
    private(set) var leftOut: [(setting: GivenSetting, note: String)] = []

    private static let maximumFaults: Int = 32
    private static let maximumSettings: Int = 400
    private static let maximumBytes: Int = 64 << 10
    /// How far before the reported line a syntax error may be.
    private static let searchedLines: Int = 200

    /// - Parameter given: the flags and variables.
    /// - Parameter path: of `file`, the YAML file that they name, which may be empty.
    mutating func read<Value>(_ given: [GivenSetting], file: [UInt8], path: String, _ parse: Parser<Value>) throws -> Value {
        func attempt(_ settings: [GivenSetting], _ original: [UInt8] = []) -> Result<Value, any Error> {
            var (arguments, environment, yaml): ([String], [String: String], [UInt8]) = ([], [:], original)
            for setting in settings {
                switch setting.source {
                case .arguments(let words): arguments += words
                case .variable: environment[setting.key] = setting.value
                case .file(let text): yaml += text.utf8
                }
            }
            return Result { try parse(arguments, environment, yaml) }
        }
        if case .success(let value) = attempt(given, file) { return value }
        var settings: [GivenSetting] = given + GivenSetting.all(in: try entries(of: file, path: path), path: path)
        guard settings.count <= Self.maximumSettings else { throw Self.tooLarge }
        let secrets: [String] = settings.flatMap(\.secrets)
        while leftOut.count < Self.maximumFaults {
            let cause: String
            switch attempt(settings) {
            case .success(let value): return value
            case .failure(let error): cause = Self.parts(of: error, path).cause
            }
            // Without the culprit the error goes away or changes. The error usually names it, which also finds a duplicate.
            var (culprit, best): (Int?, Int) = (nil, 0)
            for (index, setting) in settings.enumerated() where setting.name?.hasSuffix("config-file") != true {
                var score: Int = cause.contains(setting.key) ? 1 : 0
                switch attempt(Array(settings[..<index] + settings[(index + 1)...])) {
                case .success: score += 4
                case .failure(let error): score += Self.parts(of: error, path).cause == cause ? 0 : 2
                }
                if score > best { (culprit, best) = (index, score) }
            }
            guard let culprit else { throw CommandFailure(Redaction.error(cause, about: secrets)) }
            let setting: GivenSetting = settings.remove(at: culprit)
            leaveOut(setting, Redaction.error(cause, about: secrets + [setting.value]))
        }
        throw Self.tooManyFaults
    }

    private static let tooLarge: CommandFailure = CommandFailure("the configuration is invalid, and too large to examine")
    private static let tooManyFaults: CommandFailure = CommandFailure("the configuration has \(maximumFaults) errors or more")

    private mutating func leaveOut(_ setting: GivenSetting, _ cause: String) {
        leftOut.append((setting, "\(setting.location): \(setting.name == nil ? "" : setting.key + ": ")\(cause)"))
    }

    /// Blanks the lines that are not YAML. The parser may notice an unclosed quote or bracket many lines later.
    private mutating func entries(of file: [UInt8], path: String) throws(CommandFailure) -> [YAMLNode.Entry] {
        guard file.count <= Self.maximumBytes else { throw Self.tooLarge }
        var lines: [String]
        do { lines = try TextLines.lines(file) } catch {
            leaveOut(GivenSetting(source: .file(""), key: "", value: "", location: "\(path):\(error.line)"), error.reason)
            lines = TextLines.lines(String(decoding: file, as: UTF8.self))
        }
        func parse(without blank: Int?) -> Result<[YAMLNode.Entry], any Error> {
            let text: String = lines.enumerated().map { $0.offset == blank ? "\n" : $0.element + "\n" }.joined()
            return Result { try FlagFile(Array(text.utf8), path: path).entries }
        }
        while leftOut.count < Self.maximumFaults {
            let fault: (line: Int, cause: String)
            switch parse(without: nil) {
            case .success(let entries): return entries
            case .failure(let error): fault = Self.parts(of: error, path)
            }
            var (culprit, furthest): (Int?, Int) = (nil, 0)
            for index in lines.prefix(fault.line).indices.suffix(Self.searchedLines).reversed()
            where furthest < .max && !lines[index].isEmpty {
                var reached: Int = .max
                if case .failure(let error) = parse(without: index) { reached = Self.parts(of: error, path).line }
                if reached > furthest { (culprit, furthest) = (index, reached) }
            }
            guard let culprit else { throw CommandFailure("\(path):\(fault.line): \(fault.cause)") }
            let (head, tail): (String, String?) = lines[culprit].cut(at: ":")
            let setting: GivenSetting = GivenSetting(
                source: .file(""), key: tail == nil ? "" : TextLines.trimmed(head).replacing("\"", with: ""),
                value: TextLines.trimmed(tail ?? head), location: "\(path):\(culprit + 1)")
            // Syntax errors never quote the file.
            leaveOut(setting, fault.cause)
            lines[culprit] = ""
        }
        throw Self.tooManyFaults
    }

    /// Splits the first line of `[PATH:LINE: ]CAUSE`.
    private static func parts(of error: any Error, _ path: String) -> (line: Int, cause: String) {
        let text: String = "\(error)".cut(at: "\n").head
        let (number, cause): (String, String?) = String(text.dropFirst(path.count + 1)).cut(at: ":")
        guard text.hasPrefix(path + ":"), let line = Int(number), let cause else { return (0, text) }
        return (line, TextLines.trimmed(cause))
    }
}
