import CArguments
import Glibc

/// The command line as the kernel passed it.
///
/// Swift's `CommandLine` reconstructs it from the position of `environ` and from /proc. It is empty where /proc is not mounted, or after a
/// preloaded library has set a variable.
public enum ProcessArguments {
    private typealias Vector = UnsafePointer<UnsafeMutablePointer<CChar>?>

    /// `argv`, which ends with a null pointer and lives as long as the process.
    private static var vector: Vector? { carguments_vector() }

    /// The program's name first. It is a copy, which ``overwrite(argument:from:)`` does not change.
    public static let bytes: [[UInt8]] = {
        var words: [[UInt8]] = []
        while let word = vector?[words.count] {
            words.append(Array(UnsafeRawBufferPointer(start: word, count: strlen(word))))
        }
        return words
    }()

    /// The same, with U+FFFD in place of invalid UTF-8.
    public static var texts: [String] { bytes.map { String(decoding: $0, as: UTF8.self) } }

    /// Hides the end of an argument from the process list. To be called before there are threads.
    public static func overwrite(argument index: Int, from offset: Int) {
        guard index < bytes.count, let word = vector?[index] else { return }
        // The kernel's copy is writable, and the range ends before the terminator.
        for place in stride(from: offset, to: strlen(word), by: 1) { word[place] = CChar(UInt8(ascii: "x")) }
    }
}
