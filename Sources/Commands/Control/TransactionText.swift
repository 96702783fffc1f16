import Bytes
import Configuration
import EtcdAPI

/// A transaction as it is typed: comparisons, requests for success, requests for failure, each part ended by an empty line.
enum TransactionText {
    /// `mod("key") > "0"`.
    static func compare(_ line: String) throws(CommandFailure) -> Compare {
        let malformed = CommandFailure("malformed comparison: \(line)", exitCode: 3)
        guard let opening = line.firstIndex(of: "(") else { throw malformed }
        var rest = line[line.index(after: opening)...]
        guard let key = quoted(&rest), rest.first == ")" else { throw malformed }
        rest = rest.dropFirst().drop { $0 == " " }
        let sign = rest.prefix { $0 != " " && $0 != "\"" }
        rest = rest.dropFirst(sign.count).drop { $0 == " " }
        guard let value = quoted(&rest), rest.allSatisfy(\.isWhitespace) else { throw malformed }
        let results: [String: Compare.CompareResult] = ["=": .equal, "!=": .notEqual, ">": .greater, "<": .less]
        guard let result = results[String(sign)] else { throw malformed }
        let (target, union) = try target(line.prefix(upTo: opening), value, line)
        return Compare(result: result, target: target, key: key, targetUnion: union)
    }

    private static func target(
        _ name: Substring, _ value: [UInt8], _ line: String
    ) throws(CommandFailure) -> (Compare.CompareTarget, Compare.TargetUnion) {
        let invalid = CommandFailure("invalid txn compare request: \(line)", exitCode: 3)
        let text = String(decoding: value, as: UTF8.self)
        switch name {
        case "val", "value": return (.value, .value(value))
        case "lease":
            guard let lease = UInt64(text, radix: 16) else { throw invalid }
            return (.lease, .lease(Int64(bitPattern: lease)))
        case "ver", "version", "c", "create", "m", "mod":
            guard let number = Int64(text) else { throw invalid }
            if name.hasPrefix("v") { return (.version, .version(number)) }
            return name.hasPrefix("c") ? (.create, .createRevision(number)) : (.mod, .modRevision(number))
        default: throw CommandFailure("malformed comparison: \(line) (unknown target \(name))", exitCode: 3)
        }
    }

    /// Takes a text in double quotes from the front.
    private static func quoted(_ rest: inout Substring) -> [UInt8]? {
        guard rest.first == "\"" else { return nil }
        var (end, isEscaped) = (rest.index(after: rest.startIndex), false)
        while end < rest.endIndex, isEscaped || rest[end] != "\"" {
            isEscaped = !isEscaped && rest[end] == "\\"
            end = rest.index(after: end)
        }
        guard end < rest.endIndex else { return nil }
        defer { rest = rest[rest.index(after: end)...] }
        return GoText.unquoted(String(rest[...end]))
    }

    /// `put key "a value" --lease=1234`.
    static func request(_ line: String) throws(CommandFailure) -> RequestOp {
        let words = try Self.words(line)
        guard words.count >= 2 else { throw CommandFailure("invalid txn compare request: \(line)", exitCode: 3) }
        let invalid = CommandFailure("invalid txn request: \(line)", exitCode: 3)
        let names = ["put", "get", "del"].filter { $0.hasPrefix(words[0]) }
        guard names.count == 1 else { throw invalid }
        let parsed: CommandWords
        do throws(CommandFailure) { parsed = try CommandWords(Array(words.dropFirst()), of: "ctl " + names[0]) } catch {
            throw invalid
        }
        guard !parsed.switches.contains("dry-run") else {
            throw CommandFailure("\(invalid) (a transaction has no --dry-run; nothing was done)", exitCode: 3)
        }
        switch names[0] {
        case "put": return RequestOp(request: .requestPut(try KeyRequests.put(parsed) { [] }))
        case "get": return RequestOp(request: .requestRange(try KeyRequests.get(parsed)))
        default: return RequestOp(request: .requestDeleteRange(try KeyRequests.delete(parsed)))
        }
    }

    /// Words between blanks, with quotes of both kinds.
    static func words(_ line: String) throws(CommandFailure) -> [String] {
        var words: [String] = []
        var rest = line[...]
        while true {
            rest = rest.drop { $0.isWhitespace }
            guard let first = rest.first else { return words }
            switch first {
            case "\"":
                guard let text = quoted(&rest) else { throw CommandFailure("a quote is not closed: \(line)", exitCode: 3) }
                words.append(ArgumentBytes.text(text))
            case "'":
                let text = rest.dropFirst().prefix { $0 != "'" }
                guard text.endIndex < rest.endIndex else { throw CommandFailure("a quote is not closed: \(line)", exitCode: 3) }
                words.append(String(text))
                rest = rest[rest.index(after: text.endIndex)...]
            default:
                let word = rest.prefix { !$0.isWhitespace }
                words.append(String(word))
                rest = rest[word.endIndex...]
            }
        }
    }
}
