/// Recognizes a template that was copied instead of rendered. Anybody who can read the template knows such a secret.
enum Placeholder {
    /// Variables, and references to a store of secrets. A random text practically never begins and ends like one.
    private static let templates: [(open: String, close: String)] = [
        ("${", "}"), ("#{", "}"), ("%{", "}"), ("{{", "}}"), ("$(", ")"), ("((", "))"), ("[[", "]]"), ("<%", "%>"), ("%(", ")s"),
        ("__", "__"), ("@@", "@@"), ("ENC[", "]"), ("arn:aws", ""),
    ]
    private static let markers: [String] = [
        "${", "{{", "secret", "password", "placeholder", "change", "replace", "example", "vault", "random", "quorate",
    ]

    static func matches(_ text: String) -> Bool {
        let unquoted: String = String(text.drop(while: "\"'".contains).reversed().drop(while: "\"'".contains).reversed())
        if templates.contains(where: { unquoted.hasPrefix($0.open) && unquoted.hasSuffix($0.close) }) { return true }
        let lowercase: [UInt8] = Array(unquoted.lowercased().utf8)
        let isVariable: Bool = unquoted.first.map("$<{%@[".contains) == true && (unquoted.contains("_") || unquoted.contains("-"))
        let hasMarker: Bool = markers.contains { word in lowercase.indices.contains { lowercase[$0...].starts(with: word.utf8) } }
        return (isVariable || hasMarker) && consistsOfWords(unquoted)
    }

    /// Random text alternates between digits and cases, or has long runs. So `prod-secret-` before a random part is no placeholder.
    private static func consistsOfWords(_ text: String) -> Bool {
        let parts: [Substring] = text.split { !$0.isLetter && !$0.isNumber }
        let brackets: Int = text.count { !$0.isLetter && !$0.isNumber && !"_-.:/".contains($0) }
        return brackets <= 4 && text.count(where: \.isNumber) <= 4
            && parts.allSatisfy(isWordOrCamelCase)
    }

    private static func isWordOrCamelCase(_ part: Substring) -> Bool {
        if !part.contains(where: \.isLowercase) || !part.contains(where: \.isUppercase) { return part.count <= 16 }
        return part.allSatisfy(\.isLetter) && !zip(part, part.dropFirst() + "A").contains { $0.isUppercase && $1.isUppercase }
    }
}
