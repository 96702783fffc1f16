import Bytes

extension SettingTargetOf where Root == MemberConfiguration {
    /// The other special names of `--log-outputs`, and `-`, would become files.
    static var auditPath: SettingTargetOf {
        value(\.audit.path, .text, allowed: "a file, stdout or stderr") { text throws(ValueProblem) in
            guard !["-", "default", "systemd/journal"].contains(text) else {
                throw ValueProblem(reason: "expected a file, stdout or stderr")
            }
            return text
        }
    }

    /// A prefix with a space around it would match nothing, and an empty one every key.
    static var auditPrefixes: SettingTargetOf {
        list(\.audit.prefixes) { words throws(ValueProblem) in
            let prefixes: [String] = words.map { TextLines.trimmed($0) }.filter { !$0.isEmpty }
            guard words.isEmpty || !prefixes.isEmpty else { throw ValueProblem(reason: "the list has no prefix") }
            return sortedSet(prefixes)
        }
    }
}
