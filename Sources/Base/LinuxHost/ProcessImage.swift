import CLinux
import Glibc

public enum ProcessImage {
    /// The path that this program was started with, resolved.
    public static var absolutePath: String? {
        guard let path = clinux_program_path(), let resolved = realpath(path, nil) else { return nil }
        defer { free(resolved) }
        return String(cString: resolved)
    }

    /// nil while there is an executable file at the path that ``replace(addingEnvironment:)`` uses.
    public static var whyNotExecutable: String? {
        guard let path = clinux_program_path() else { return "the program's path is unknown" }
        guard access(path, X_OK) != 0 else { return nil }
        let reason = String(cString: strerror(errno))
        return "\(String(cString: path)): \(reason)"
    }

    /// Executes this program again with the same arguments and process id. Returns only on failure, with the reason.
    ///
    /// - Parameter added: variables as `NAME=value`.
    public static func replace(addingEnvironment added: [String]) -> String {
        guard let path = clinux_program_path() else { return "the program's path is unknown" }
        return replace(by: path, addingEnvironment: added)
    }

    /// - Parameter path: a C string, because a path need not be UTF-8.
    static func replace(by path: UnsafePointer<CChar>, addingEnvironment added: [String]) -> String {
        // `execve` takes arrays of C strings that end with a null pointer. The copies are freed if it returns.
        let copies = added.map { strdup($0) }
        let arguments: [UnsafeMutablePointer<CChar>?] = ProcessArguments.bytes.map {
            strdup($0.map { CChar(truncatingIfNeeded: $0) } + [0])
        }
        defer { for copy in copies + arguments { free(copy) } }
        var environment = copies
        var inherited = environ
        while let variable = inherited.pointee {
            environment.append(variable)
            inherited += 1
        }
        // The kernel refuses new threads during an `execve`, which must not end the process.
        return ThreadLimit.postponingExit {
            execve(path, arguments + [nil], environment + [nil])
            return "\(String(cString: path)): \(String(cString: strerror(errno)))"
        }
    }
}
