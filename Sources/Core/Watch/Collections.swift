extension Dictionary {
    /// Gives back the capacity that a burst left, in amortized constant time.
    public mutating func shrinkIfSparse() {
        guard capacity > 64, count < capacity / 8 else { return }
        self = Dictionary(uniqueKeysWithValues: lazy.map { ($0.key, $0.value) })
    }
}

extension Set {
    /// The same for a set.
    mutating func shrinkIfSparse() {
        if capacity > 64, count < capacity / 8 { self = Set(Array(self)) }
    }
}

extension Array {
    /// Empties a scratch array, and gives back the capacity that a burst left.
    mutating func reset() { removeAll(keepingCapacity: capacity <= 4096) }
}
