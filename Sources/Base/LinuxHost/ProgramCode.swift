import CLinux
import Glibc

/// The mapping of the program's own machine code.
public enum ProgramCode {
    /// A start runs much code only once, and the kernel maps 64 KiB around each fault and counts all of it as resident. The pages stay in
    /// the page cache, so code that runs again costs a minor fault.
    public static func unmap() {
        guard let range = cleanMapping(containing: getauxval(UInt(AT_ENTRY)), smaps: SmallFile.text("/proc/self/smaps") ?? "")
        else { return }
        // The file has every byte of the range. The call fails if memory is locked, and then nothing changes.
        madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
    }

    /// nil if unmapping could lose something, as with a packed executable or a debugger's breakpoints.
    static func cleanMapping(containing address: UInt, smaps: String) -> Range<UInt>? {
        var found: Range<UInt>?
        for line in smaps.utf8.split(separator: UInt8(ascii: "\n")) {
            let words: [Substring] = Substring(line).split(separator: " ")
            if let found, words.first == "Anonymous:" { return words.dropFirst().first == "0" ? found : nil }
            let bounds: [UInt] = words.first?.split(separator: "-").compactMap { UInt($0, radix: 16) } ?? []
            guard bounds.count == 2, bounds[0] <= address, address < bounds[1] else { continue }
            // The fifth column is the inode.
            guard words.count > 4, words[1] == "r-xp", words[4] != "0" else { return nil }
            found = bounds[0]..<bounds[1]
        }
        return nil
    }
}
