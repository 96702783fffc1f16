import CLinux
import Glibc

/// The mappings of the program's own machine code and constants.
public enum ProgramCode {
    /// A start runs much code only once, and the kernel maps 64 KiB around each fault and counts all of it as resident. The pages stay in
    /// the page cache, so code that runs again costs a minor fault.
    public static func unmap() {
        for range in cleanMappings(ofFileAt: getauxval(UInt(AT_ENTRY)), smaps: SmallFile.text("/proc/self/smaps") ?? "") {
            // The file has every byte of the range. The call fails if memory is locked, and then nothing changes.
            madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// Leaves out those where unmapping could lose something, as with relocations, a packed executable or a debugger's breakpoints.
    static func cleanMappings(ofFileAt address: UInt, smaps: String) -> [Range<UInt>] {
        var mappings: [(range: Range<UInt>, file: [Substring], isReadOnly: Bool, isUnchanged: Bool)] = []
        for line in smaps.utf8.split(separator: UInt8(ascii: "\n")) {
            let words: [Substring] = Substring(line).split(separator: " ")
            if words.starts(with: ["Anonymous:", "0"]), let last = mappings.indices.last { mappings[last].isUnchanged = true }
            let bounds: [UInt] = words.first?.split(separator: "-").compactMap { UInt($0, radix: 16) } ?? []
            guard bounds.count == 2, bounds[0] <= bounds[1], words.count > 4 else { continue }
            // The fourth and fifth columns are the device and the inode.
            mappings.append((bounds[0]..<bounds[1], [words[3], words[4]], ["r-xp", "r--p"].contains(words[1]), false))
        }
        guard let file = mappings.first(where: { $0.range.contains(address) })?.file, file.last != "0" else { return [] }
        // Relocated data follows the code. QEMU makes up the counts, and reports that data as unchanged.
        return mappings.filter { $0.file == file && $0.isReadOnly && $0.isUnchanged && $0.range.lowerBound <= address }
            .map(\.range)
    }
}
