import Bytes

/// A line of `/proc/PID/mountinfo`.
public struct Mount: Sendable {
    /// The directory of its file system that is mounted.
    public let root: String
    public let point: String

    /// In the order of mounting. Empty without `/proc`.
    public static func all(of process: String = "self") -> [Mount] {
        let text: [UInt8] = (try? SmallFile.contents("/proc/\(process)/mountinfo", limit: 16 << 20)) ?? []
        return TextLines.split(text).compactMap { line in
            let fields: [String] = line.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            return fields.count > 4 ? Mount(root: fields[3], point: fields[4].replacing("\\040", with: " ")) : nil
        }
    }

    public func contains(_ path: String) -> Bool { point == "/" || (path + "/").hasPrefix(point + "/") }
}
