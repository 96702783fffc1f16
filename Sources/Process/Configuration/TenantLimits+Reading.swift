import Bytes
import CommandLine

/// Unlike elsewhere in the file, an unknown key is an error here: a misspelled limit would protect nobody.
extension TenantLimits {
    private static let mostUsers: Int = 500
    /// Every write is compared with each of them.
    private static let mostPrefixes: Int = 256
    private static let longestName: Int = 128
    private static let largestValue: Int = 1 << 50

    /// From YAML or JSON, such as ``text``.
    public init(parsing text: String) throws(ValueProblem) {
        self.init()
        do throws(YAMLProblem) {
            if let node = try YAMLNode.parse(Array(text.utf8)) { self = try TenantLimits(node) }
        } catch { throw ValueProblem(reason: error.reason) }
    }

    init(_ node: YAMLNode) throws(YAMLProblem) {
        self.init()
        for entry in try Self.entries(of: node, "limits") {
            let path: String = "limits: " + entry.key
            switch entry.key {
            case "default": defaults = try Self.values(entry.value, Kind.ofUsers, path)
            case "users": users = try Self.table(entry.value, Kind.ofUsers, most: Self.mostUsers, path)
            case "prefixes": prefixes = try Self.table(entry.value, Kind.ofPrefixes, most: Self.mostPrefixes, path)
            default: throw Self.unknown(entry, "limits", expected: ["default", "users", "prefixes"])
            }
        }
    }

    private static func entries(of node: YAMLNode, _ path: String) throws(YAMLProblem) -> [YAMLNode.Entry] {
        if node.isNull { return [] }
        guard case .mapping(let entries, _) = node else {
            throw YAMLProblem(line: node.line, reason: "\(path) must be a mapping")
        }
        var lines: [String: Int] = [:]
        for entry in entries {
            if let earlier = lines.updateValue(entry.keyLine, forKey: entry.key) {
                throw YAMLProblem(line: entry.keyLine, reason: "\(path): \(quoted(entry.key)) is already set on line \(earlier)")
            }
        }
        return entries
    }

    private static func table(_ node: YAMLNode, _ kinds: [Kind], most: Int, _ path: String) throws(YAMLProblem) -> [String:
        Values]
    {
        var table: [String: Values] = [:]
        for entry in try entries(of: node, path) {
            guard let name = String(validating: entry.key.argumentBytes, as: UTF8.self),
                (1...longestName).contains(name.utf8.count),
                name.unicodeScalars.allSatisfy(isPrintable)
            else {
                throw YAMLProblem(line: entry.keyLine, reason: "\(path): expected 1 to \(longestName) bytes of printable UTF-8")
            }
            table[name] = try values(entry.value, kinds, "\(path): \(quoted(name))")
        }
        guard table.count <= most else { throw YAMLProblem(line: node.line, reason: "\(path): at most \(most) are allowed") }
        return table
    }

    /// Others cannot stand in a YAML file as they are.
    private static func isPrintable(_ scalar: Unicode.Scalar) -> Bool {
        ![0...0x1f, 0x7f...0x9f, 0x2028...0x2029, 0xfeff...0xfeff, 0xfffe...0xffff].contains { $0.contains(scalar.value) }
    }

    private static func values(_ node: YAMLNode, _ kinds: [Kind], _ path: String) throws(YAMLProblem) -> Values {
        var values: Values = [:]
        for entry in try entries(of: node, path) {
            guard let kind = Kind(rawValue: entry.key), kinds.contains(kind) else {
                throw unknown(entry, path, expected: kinds.map(\.rawValue))
            }
            guard case .scalar(let text, _, _) = entry.value, let value = value(text, kind) else {
                let units: [String] = kind.units.map(\.name).filter { !$0.isEmpty }.reversed()
                throw YAMLProblem(
                    line: entry.keyLine,
                    reason: "\(path): \(kind.rawValue): expected unlimited, or a whole number of at least 1"
                        + (units.isEmpty ? "" : ", optionally with a unit (\(units.joined(separator: ", ")))"))
            }
            values[kind] = value
        }
        return values
    }

    private static func value(_ given: String, _ kind: Kind) -> Int? {
        guard given != "unlimited" else { return unlimited }
        let text: String = NumberText.wholeNumber(given) ?? given
        let digits: Substring = text.prefix { $0.isASCII && $0.isNumber }
        let name: Substring = text.dropFirst(digits.count).drop { $0 == " " }
        guard let count = Int(digits), let unit = kind.units.first(where: { $0.name == name }), count >= 1,
            count <= largestValue / unit.factor
        else { return nil }
        return count * unit.factor
    }

    private static func unknown(_ entry: YAMLNode.Entry, _ path: String, expected: [String]) -> YAMLProblem {
        // Reports remove whatever is quoted, because it may be a secret.
        let isPlain: Bool = entry.key.allSatisfy { $0.isASCII && ($0.isLetter || $0 == "-" || $0 == "_") }
        return YAMLProblem(
            line: entry.keyLine,
            reason: "\(path): unknown key \(isPlain ? entry.key : quoted(entry.key)); expected "
                + expected.joined(separator: ", "))
    }

    private static func quoted(_ key: String) -> String { GoText.quoted(key.argumentBytes) }
}

extension SettingTargetOf where Root == MemberConfiguration {
    static var limits: SettingTargetOf {
        var target: SettingTargetOf = value(\.limits, .text, allowed: "YAML or JSON; see limits.md", show: { $0.text }) {
            text throws(ValueProblem) in try TenantLimits(parsing: text)
        }
        target.sectionText = { node throws(YAMLProblem) in try TenantLimits(node).text }
        return target
    }
}
