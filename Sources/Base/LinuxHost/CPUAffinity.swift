import CLinux

/// The cores that `taskset` or a unit's `CPUAffinity=` leaves to the calling thread.
public enum CPUAffinity {
    /// nil if the system does not report it.
    public static func coreCount() -> Int? {
        var mask: [UInt64] = Array(repeating: 0, count: 128)
        guard clinux_get_affinity(0, UInt(mask.count * 8), &mask) == 0 else { return nil }
        return mask.reduce(0) { $0 + $1.nonzeroBitCount }
    }
}
