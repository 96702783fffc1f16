import Bytes
internal import CZlib
import CommandLine
import Glibc
import LinuxHost

/// Finds the rotated files of a log, and reads the end of a file.
enum LogFiles {
    private static let unsupportedSuffixes: [String] = [".bz2", ".xz", ".zst", ".lz4"]
    /// A compressed file must be read from its start.
    private static let maximumInflatedBytes: Int = 1 << 30

    /// Newest first. The daemon rotates `a.log` to `a-TIME.log`, and logrotate to `a.log.1`, `a.1.log` or `a.log-DATE`.
    static func rotated(of path: String) -> [String] {
        let start: String.Index = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
        let (directory, file): (String, String) = (String(path[..<start]), String(path[start...]))
        let stem: String = String(file[..<(file.lastIndex(of: ".") ?? file.endIndex)])
        let ending: String = String(file.dropFirst(stem.count))
        let names: Set<String> = Set((try? LinuxDisk().list(directory.isEmpty ? "." : directory)) ?? [])
        var found: [(number: Int, name: String)] = []
        for name in names where name.hasPrefix(stem) {
            let compression: String = (unsupportedSuffixes + [".gz"]).first(where: name.hasSuffix) ?? ""
            let plain: String = String(name.dropLast(compression.count))
            // Both exist during the compression.
            guard compression.isEmpty || !names.contains(plain), plain.hasPrefix(file) || plain.hasSuffix(ending) else {
                continue
            }
            let tag: Substring =
                plain.hasPrefix(file) ? plain.dropFirst(file.count) : plain.dropFirst(stem.count).dropLast(ending.count)
            if tag.hasPrefix("."), tag.count <= 5, let number = Int(tag.dropFirst()) {
                found.append((number, name))
            } else if tag.count > 8, tag.allSatisfy({ $0.isNumber || "-._T".contains($0) }) {
                found.append((0, name))
            }
        }
        return found.sorted { ($0.number, $1.name) < ($1.number, $0.name) }.map { directory + $0.name }
    }

    static func tail(of path: String, limit: Int) throws(CommandFailure) -> (bytes: [UInt8], isWhole: Bool) {
        var status: stat = stat()
        func failure() -> CommandFailure { CommandFailure("\(String(cString: strerror(errno))): \(path)") }
        guard stat(path, &status) == 0 else { throw failure() }
        guard status.st_mode & S_IFMT == S_IFREG else { throw CommandFailure("not a regular file: \(path)") }
        guard !unsupportedSuffixes.contains(where: path.hasSuffix) else { throw CommandFailure("only gzip can be read: \(path)") }
        if path.hasSuffix(".gz") { return try inflatedTail(of: path, limit: limit) }
        let descriptor: Int32 = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw failure() }
        defer { close(descriptor) }
        var bytes: [UInt8] = [UInt8](repeating: 0, count: limit)
        let count: Int = pread(descriptor, &bytes, limit, max(0, status.st_size - limit))
        guard count >= 0 else { throw failure() }
        return (Array(bytes.prefix(count)), status.st_size <= limit)
    }

    private static func inflatedTail(of path: String, limit: Int) throws(CommandFailure) -> (bytes: [UInt8], isWhole: Bool) {
        guard let file = gzopen(path, "rbe") else { throw CommandFailure("\(String(cString: strerror(errno))): \(path)") }
        var (bytes, chunk, total): ([UInt8], [UInt8], Int) = ([], [UInt8](repeating: 0, count: 1 << 20), 0)
        var (count, status): (Int, Int32) = (0, Z_OK)
        repeat {
            count = Int(gzread(file, &chunk, 1 << 20))
            // With zlib 1.3.2, the next read forgets that the file was truncated.
            gzerror(file, &status)
            bytes = Array(bytes.suffix(limit)) + chunk.prefix(max(0, count))
            total += count
        } while count > 0 && status == Z_OK && total <= maximumInflatedBytes
        guard gzclose(file) == Z_OK, status == Z_OK, count == 0 else {
            throw CommandFailure("damaged, or larger than \(maximumInflatedBytes >> 30) GiB without compression: \(path)")
        }
        return (Array(bytes.suffix(limit)), total <= limit)
    }
}
