import Glibc

/// A folder for files of other programs, removed with this object.
final class ScratchFolder {
    struct Problem: Error { let task: String }

    private let path: String

    init() throws {
        var template = Array("/tmp/quorate-age-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw Problem(task: "make a folder") }
        path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    deinit {
        for name in (try? names()) ?? [] { unlink("\(path)/\(name)") }
        rmdir(path)
    }

    private func names() throws -> [String] {
        guard let folder = opendir(path) else { throw Problem(task: "list \(path)") }
        defer { closedir(folder) }
        var names: [String] = []
        while let entry = readdir(folder) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            if !name.hasPrefix(".") { names.append(name) }
        }
        return names.sorted()
    }

    func read(_ name: String) throws -> [UInt8] {
        guard let file = fopen("\(path)/\(name)", "r") else { throw Problem(task: "read \(name)") }
        defer { fclose(file) }
        var bytes: [UInt8] = []
        var piece = [UInt8](repeating: 0, count: 65_536)
        while case let count = fread(&piece, 1, piece.count, file), count > 0 { bytes += piece[..<count] }
        return bytes
    }

    func write(_ name: String, _ bytes: [UInt8]) throws {
        guard let file = fopen("\(path)/\(name)", "w") else { throw Problem(task: "write \(name)") }
        defer { fclose(file) }
        guard fwrite(bytes, 1, bytes.count, file) == bytes.count else { throw Problem(task: "write \(name)") }
    }

    /// The exit status of a command of the shell.
    func run(_ command: String) -> CInt { system("cd \(path) && \(command)") }
}
