import CArguments
import Glibc

/// The command line as the kernel passed it.
///
/// Swift's `CommandLine` reconstructs it from the position of `environ` and from /proc. It is empty where /proc is not mounted, or after a
/// preloaded library has set a variable.
public enum ProcessArguments {
    typealias Vector = UnsafePointer<UnsafeMutablePointer<CChar>?>

    /// `argv`, which ends with a null pointer and lives as long as the process.
    static var vector: Vector? { carguments_vector() }

    /// The program's name first.
    public static var bytes: [[UInt8]] {
        var words: [[UInt8]] = []
        while let word = vector?[words.count] {
            words.append(Array(UnsafeRawBufferPointer(start: word, count: strlen(word))))
        }
        return words
    }

    /// The same, with U+FFFD in place of invalid UTF-8.
    public static var texts: [String] { bytes.map { String(decoding: $0, as: UTF8.self) } }
}
