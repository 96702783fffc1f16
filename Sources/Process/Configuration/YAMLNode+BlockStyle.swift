import Bytes
import CommandLine

extension YAMLNode {
    /// The entries of a mapping with one key on each line, and without anchors or comments.
    var blockLines: [String] {
        guard case .mapping(let entries, _) = self else { return [] }
        return entries.flatMap { entry -> [String] in
            let key: String = Self.scalar(text: entry.key, isPlain: true, line: 0).flowText + ":"
            guard case .mapping = entry.value else { return [entry.value.isNull ? key : key + " " + entry.value.flowText] }
            return [key] + entry.value.blockLines.map { "  " + $0 }
        }
    }

    private var flowText: String {
        switch self {
        case .scalar(let text, let isPlain, _):
            guard String(validating: text.argumentBytes, as: UTF8.self) != nil else {
                return "!!binary " + Base64.encode(text.argumentBytes)
            }
            // Quotes would change the meaning of `yes`, or of a duration without a unit.
            let isWord: Bool = !["", "-"].contains(text) && text.allSatisfy { $0.isLetter || $0.isNumber || ".+_-".contains($0) }
            return isPlain && isWord ? text : JSON.string(text).text()
        case .sequence(let items, _): return "[" + items.map(\.flowText).joined(separator: ", ") + "]"
        case .mapping(let entries, _):
            return "{" + entries.map { JSON.string($0.key).text() + ": " + $0.value.flowText }.joined(separator: ", ") + "}"
        }
    }
}
