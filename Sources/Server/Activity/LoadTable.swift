protocol RankedLoad: Sendable {
    init()
    var weight: Int { get }
    mutating func add(_ other: Self)
}

/// When it is full, the lighter half is summed up in `rest`. A key that has at least 2 / `capacity` of the load stays.
struct LoadTable<Key: Hashable & Sendable, Load: RankedLoad>: Sendable {
    private let capacity: Int
    private(set) var loads: [Key: Load] = [:]
    private(set) var rest: Load = Load()

    init(capacity: Int = 2_048) { self.capacity = capacity }

    var heaviestFirst: [(key: Key, value: Load)] { loads.sorted { $0.value.weight > $1.value.weight } }

    mutating func add(_ load: Load, to key: Key) {
        loads[key, default: Load()].add(load)
        guard loads.count >= capacity else { return }
        for (key, load) in heaviestFirst.dropFirst(capacity / 2) {
            rest.add(load)
            loads[key] = nil
        }
    }

    mutating func merge(_ other: LoadTable) {
        rest.add(other.rest)
        for (key, load) in other.loads { add(load, to: key) }
    }
}
