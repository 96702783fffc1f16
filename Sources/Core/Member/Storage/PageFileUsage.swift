/// The sizes of the page file at its last commit, in bytes.
struct PageFileUsage {
    /// With the space that is allocated in advance.
    let onDisk: Int64
    /// Up to the last page.
    let size: Int64
    let inUse: Int64
    /// See ``Store/rowBytes``.
    let rowBytes: Int64

    var free: Int64 { size - inUse }
    /// An estimate of what repacking would free. Full leaves and their branches take up to a quarter more than their rows.
    var slack: Int64 { max(0, inUse - rowBytes / 4 * 5) }
    /// A defragmentation would gain little.
    var isDense: Bool { free + slack <= max(size / 10, 512 << 10) }
}
