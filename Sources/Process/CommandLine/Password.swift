import Glibc

/// Passwords from the terminal or from standard input, as strings of ``ArgumentBytes``.
public enum Password {
    /// Prompts on the terminal without echo, or takes a line of standard input.
    public static func ask(_ prompt: String) throws(CommandFailure) -> String {
        guard let password = try read(prompt) else { throw CommandFailure("no password on standard input") }
        return password
    }

    /// Entered twice. A script may leave the confirmation out.
    public static func new(for user: String) throws(CommandFailure) -> String {
        guard let first = try read("Password of \(user): "), !first.isEmpty else { throw .usage("empty password") }
        let second = try read("Type password of \(user) again for confirmation: ") ?? first
        guard first.utf8.elementsEqual(second.utf8) else { throw .usage("given passwords are different") }
        return first
    }

    /// For `--interactive=false`, with which etcdctl takes the first word of a line.
    public static func firstWord(allowsEmpty: Bool, warn: (String) -> Void) throws(CommandFailure) -> String {
        let words = (try InputLines.single() ?? []).split(whereSeparator: \.isBlank)
        guard let first = words.first else {
            guard allowsEmpty else { throw .usage("empty password") }
            warn("the password is empty; a user who logs in by certificate only should be added with --no-password")
            return ""
        }
        if words.count > 1 { warn("with --interactive=false the password ends at the first space") }
        return ArgumentBytes.text(Array(first))
    }

    /// nil at the end of standard input.
    private static func read(_ prompt: String) throws(CommandFailure) -> String? {
        guard isatty(STDIN_FILENO) != 0 else { return try InputLines.single().map { ArgumentBytes.text($0) } }
        guard let typed = getpass(prompt.withReadableBytes) else { throw CommandFailure("cannot read from the terminal") }
        return ArgumentBytes.text(cString: typed)
    }
}
