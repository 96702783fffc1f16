import Host
import PageStore
import Raft
import Records
import StoredCluster

/// What can still be read of a page file that does not open. The caller holds its lock.
public struct DamagedPageFile {
    /// A state whose position in the log is known.
    public struct State {
        public let pages: ReadTransaction
        public let index: LogIndex
    }

    /// Those of the two meta pages, the newest first.
    public let states: [State]

    init(_ files: PageFileReplacement) {
        let path: String = files.directory.pageFilePath
        var options = PageFileOptions()
        options.isReadOnly = true
        options.isLocked = true
        options.readAheadLimit = 0
        // A bad block under a mapping is a signal.
        options.access = (try? BadBlocks(of: path, on: files.disk) { _ in })?.isEmpty == true ? files.options.access : .read
        let file: PageFile? = try? PageFile.open(disk: files.disk, path: path, options: options)
        states = [try? file?.beginRead(), try? file?.beginReadOfOlderState()].compactMap { pages in
            // A start creates an empty file in the place of a missing one.
            guard let pages, let index = try? SmallBuckets.consistentIndex(pages), index > 0 else { return nil }
            return State(pages: pages, index: index)
        }
    }
}
