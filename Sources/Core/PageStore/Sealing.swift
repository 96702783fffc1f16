extension WriteTransaction {
    /// Rewrites about `maximumPages` of the nodes that checksums do not cover yet, or examines a few times as many.
    /// Returns nil at the end of the last bucket. The transaction must have no other changes.
    func seal(from start: TreePosition, maximumPages: Int) throws(PageFileError) -> TreePosition? {
        var examined: Int = 0
        var rewritten: Int = 0
        let buckets = Bucket(source: source, limit: limit, header: base.meta.rootHeader, inlinePage: nil)
        let isSpent: () -> Bool = { max(rewritten, examined / 4, 2 * self.diskReads) >= maximumPages }
        return try buckets.walk(from: start, isSpent: isSpent) { (name, place) throws(PageFileError) in
            let node: PageView = try page(place.link)
            let pages: Int = node.extent >> source.shift
            examined += pages
            writer.noteScan(pages: pages)
            guard !place.link.isSealed, let bucket = name.isEmpty ? root : try root.bucket(name) else { return node }
            bucket.fillPercent = TreeBuilder.fillPercent
            _ = try bucket.take(place.low, until: node.id)
            rewritten += pages
            return node
        }
    }
}
