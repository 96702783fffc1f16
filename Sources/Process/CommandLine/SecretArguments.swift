import LinuxHost

/// Finds the secrets on a command line, which every account of the host can read in the process list.
public struct SecretArguments: Sendable {
    private let flags: Set<String>
    private let tokenPrefix: String?

    /// - Parameters:
    ///   - flags: the names of those whose value is secret.
    ///   - tokenPrefix: marks a secret wherever it stands.
    public init(flags: [String], tokenPrefix: String? = nil) { (self.flags, self.tokenPrefix) = (Set(flags), tokenPrefix) }

    /// The words with a mark in place of each secret.
    public func redacting(_ words: [String]) -> [String] {
        zip(words, publicLengths(of: words)).map { word, length in
            length.map { String(decoding: word.utf8.prefix($0), as: UTF8.self) + "(hidden)" } ?? word
        }
    }

    public func hideFromProcessList() {
        for case (let index, let length?) in publicLengths(of: ProcessArguments.texts).enumerated() {
            ProcessArguments.overwrite(argument: index, from: length)
        }
    }

    /// For each word, the bytes that precede its secret; nil if it has none.
    private func publicLengths(of words: [String]) -> [Int?] {
        let addsUser: Bool = words.contains("user") && words.contains("add")
        return zip([""] + words, words).map { previous, word in
            if let tokenPrefix, word.drop(while: \.isWhitespace).hasPrefix(tokenPrefix) { return tokenPrefix.utf8.count }
            if let (name, value) = previous.asFlag, value == nil, let length = publicLength(of: word, flag: name) {
                return length
            }
            guard let (name, value) = word.asFlag else { return addsUser ? publicLength(of: word, flag: "user") : nil }
            guard let value else { return nil }
            return publicLength(of: value, flag: name).map { word.utf8.count - value.utf8.count + $0 }
        }
    }

    private func publicLength(of value: String, flag: String) -> Int? {
        if flags.contains(flag) { return 0 }
        // The form is NAME:PASSWORD.
        let (name, password): (String, String?) = value.cut(at: ":")
        return flag.hasSuffix("user") && password != nil ? name.utf8.count + 1 : nil
    }
}
