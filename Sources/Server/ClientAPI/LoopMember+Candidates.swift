import Bytes
import EtcdAPI
import MVCC
import Member

/// Reads the keys of locks and elections, without checking permissions. Their order comes from the key index, so only a leader's
/// value may need the disk.
extension LoopMember {
    /// The keys with this prefix, in key order, and the revision at which they were read.
    func candidates(under prefix: [UInt8]) throws -> (places: [CreationQueue.Place], revision: Int64) {
        try withReader(forClient: false) { reader, _ in
            var places: [CreationQueue.Place] = []
            let range: KeyRange = KeyRange(key: prefix, rangeEnd: Self.end(ofPrefix: prefix))
            reader.index.visitStates(range, at: reader.currentRevision) { key, state in
                places.append(CreationQueue.Place(key: ByteText([UInt8](key)), created: state.created))
                return true
            }
            return (places, reader.currentRevision)
        }
    }

    /// Where the candidate's newest value is stored; nil if its key has been deleted, even if it was created again.
    func lastChange(of place: CreationQueue.Place) throws -> Revision? {
        try withReader(forClient: false) { reader, _ in
            let state: KeyState? = place.key.bytes.withBytes { reader.index.get($0, at: reader.currentRevision) }
            return state?.created == place.created ? state?.revision : nil
        }
    }

    /// nil if it would have to be read from the disk.
    func cachedKeyValue(at revision: Revision) throws -> KeyValue? {
        try withReader(forClient: false) { reader, _ in
            try reader.ifCached { reader throws(StoreError) in try reader.keyValue(at: revision) }
        }
    }

    /// Returns the read of a key-value of the published state, for another thread.
    func diskRead(ofKeyValueAt revision: Revision) -> @Sendable () throws -> KeyValue {
        { [view = published.view] in
            var reader: Reader = try view.reader()
            return try reader.keyValue(at: revision)
        }
    }

    /// The first key past all those with a prefix that ends with a slash.
    static func end(ofPrefix prefix: [UInt8]) -> [UInt8] { prefix.dropLast() + [UInt8(ascii: "/") + 1] }
}

extension Reader {
    fileprivate mutating func keyValue(at revision: Revision) throws(StoreError) -> KeyValue {
        // The pointer borrows from this reader's view, and decoding copies it.
        let stored: UnsafeRawBufferPointer = try value(at: revision)
        do throws(DecodeError) { return try KeyValue(decoding: stored) } catch {
            throw .corrupt("the key-value at revision \(revision.main).\(revision.sub) cannot be decoded: \(error)")
        }
    }
}
