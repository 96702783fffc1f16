/// What a failing disk does to one block of a file.
public enum BlockDamage: CaseIterable, Sendable {
    case flipped, zeroed, unreadable
}

extension FaultyDisk {
    /// Zeroes a range on the disk, while the page cache keeps its content.
    public func damageBehindCache(_ path: String, _ range: Range<Int>) {
        state.withLock { state in
            let inode = state.find(path)!
            state.files[inode]!.hiddenDamage.append(range)
        }
    }

    /// Damages the block that holds the byte at `offset`. A flip changes one bit of that byte.
    public func damage(_ path: String, _ damage: BlockDamage, at offset: Int, bit: Int = 0) {
        state.withLock { state in
            let inode = state.find(path)!
            var bytes = state.files[inode]!.live.bytes
            let start = offset / state.cachePageSize * state.cachePageSize
            let block = start..<min(start + state.cachePageSize, bytes.count)
            switch damage {
            case .flipped: bytes[offset] ^= 1 << bit
            case .zeroed: bytes.replaceSubrange(block, with: repeatElement(0, count: block.count))
            case .unreadable: state.files[inode]!.badBlocks.append(block)
            }
            state.files[inode]!.replace(bytes)
        }
    }
}
