extension Array {
    /// A binary search. All elements that satisfy `isLeading` must precede those that do not.
    func countOfLeading(where isLeading: (Element) -> Bool) -> Int {
        var low: Int = 0
        var high: Int = count
        while low < high {
            let middle: Int = (low + high) / 2
            if isLeading(self[middle]) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
