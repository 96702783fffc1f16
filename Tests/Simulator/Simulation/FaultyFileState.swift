import Host

/// One file of a ``FaultyDisk``: what readers see, what a loss of power cannot take, and the changes in between.
///
/// A sync that fails leaves what it should have written in memory only: readers see it, the kernel counts it as written, and no later
/// sync writes it. It is gone with the power unless somebody writes it again.
struct FaultyFileState: Sendable {
    private(set) var live = FileImage()
    private(set) var durable = FileImage()
    /// Reads of these fail until a write covers them, or the file is cut short of them.
    var badBlocks: [Range<Int>] = []
    /// Zeros on the disk, which the page cache hides.
    var hiddenDamage: [Range<Int>] = []
    /// Since the last sync that succeeded, oldest first.
    private var changes: [Effect] = []
    /// Left behind by failed syncs, oldest first.
    private var forsaken: [Piece] = []

    private struct Piece {
        let bytes: ArraySlice<UInt8>
        let offset: Int
        var end: Int { offset + bytes.count }
    }

    private enum Effect {
        case bytes(Piece)
        case size(Int)
    }

    mutating func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        guard !bytes.isEmpty else { return }
        live.write(bytes, at: offset)
        hiddenDamage.removeAll { $0.clamped(to: offset..<offset + bytes.count) == $0 }
        badBlocks.removeAll { $0.clamped(to: offset..<offset + bytes.count) == $0 }
        changes.append(.bytes(Piece(bytes: [UInt8](bytes)[...], offset: offset)))
    }

    mutating func setSize(_ size: Int) {
        live.setSize(size)
        badBlocks.removeAll { $0.lowerBound >= size }
        changes.append(.size(size))
    }

    mutating func sync() {
        for change in changes {
            if !forsaken.isEmpty { supersede(by: change) }
            apply(change)
        }
        changes = []
    }

    /// Sizes are journalled: the next sync takes them along.
    mutating func syncFailed() {
        for case .bytes(let piece) in changes { forsaken.append(piece) }
        changes.removeAll { if case .bytes = $0 { true } else { false } }
    }

    /// Replaces the content for good, past all syncs: a bad sector, a stray hand.
    mutating func replace(_ bytes: [UInt8]) {
        live = FileImage(bytes)
        durable = live
        changes = []
        forsaken = []
    }

    mutating func losePower(_ unsynced: UnsyncedWrites, _ random: inout SeededRandom) {
        let mode = unsynced.drawn(&random)
        // A failed sync may have written a part.
        if mode == .subset || mode == .torn {
            for piece in forsaken where Bool.random(using: &random) { survive(.bytes(piece), mode, &random) }
        }
        let survivors = mode.survivors(changes.count, &random)
        for (change, survives) in zip(changes, survivors) where survives { survive(change, mode, &random) }
        live = durable
        changes = []
        forsaken = []
    }

    private mutating func survive(_ effect: Effect, _ mode: UnsyncedWrites, _ random: inout SeededRandom) {
        if mode == .torn { applyTorn(effect, &random) } else { apply(effect) }
    }

    /// What was written again, or cut off, is no longer the failed sync's.
    private mutating func supersede(by effect: Effect) {
        var rest: [Piece] = []
        for piece in forsaken {
            let gone: Range<Int>
            switch effect {
            case .size(let size): gone = min(size, piece.end)..<piece.end
            case .bytes(let written): gone = (written.offset..<written.end).clamped(to: piece.offset..<piece.end)
            }
            if gone.isEmpty {
                rest.append(piece)
                continue
            }
            let before = piece.bytes.prefix(max(gone.lowerBound - piece.offset, 0))
            if !before.isEmpty { rest.append(Piece(bytes: before, offset: piece.offset)) }
            let after = piece.bytes.suffix(piece.end - gone.upperBound)
            if !after.isEmpty { rest.append(Piece(bytes: after, offset: gone.upperBound)) }
        }
        forsaken = rest
    }

    private mutating func apply(_ effect: Effect) {
        switch effect {
        case .size(let size): durable.setSize(size)
        case .bytes(let piece): piece.bytes.withUnsafeBytes { durable.write($0, at: piece.offset) }
        }
    }

    private mutating func applyTorn(_ effect: Effect, _ random: inout SeededRandom) {
        switch effect {
        case .size(let size):
            if Bool.random(using: &random) { durable.setSize(size) }
        case .bytes(let piece):
            // The new size and the new bytes reach the disk separately.
            if piece.end > durable.size, Bool.random(using: &random) { durable.setSize(piece.end) }
            var start = piece.offset
            while start < piece.end {
                let next = min(piece.end, (start / sectorSize + 1) * sectorSize)
                let sector = piece.bytes.dropFirst(start - piece.offset).prefix(next - start)
                if Bool.random(using: &random) { sector.withUnsafeBytes { durable.write($0, at: start) } }
                start = next
            }
        }
    }
}

/// What disks write all or nothing of.
private let sectorSize = 512
