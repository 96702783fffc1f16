import EtcdAPI

/// Recognizes the proxy's records for commands that restore keys, and that do not know the v2 prefix.
public enum V2Records {
    /// Attributes that keep a directory from counting as expired.
    public static let emptyAttributes: [UInt8] = Array("{}".utf8)

    public static func mark(ofDirectory key: [UInt8]) -> [UInt8] { key + [V2Path.slash] }
    public static func isMarkValue(_ value: [UInt8]?) -> Bool { value == [] || value == V2Layout.expiring }

    /// The mark that a file would hide, or the file that would hide a mark; nil if the key is neither.
    public static func twin(of key: [UInt8], _ value: [UInt8]) -> [UInt8]? {
        guard key.last == V2Path.slash else { return mark(ofDirectory: key) }
        return isMarkValue(value) ? Array(key.dropLast()) : nil
    }

    /// Whether this marks a directory with a TTL. Proxies delete that directory unless ``attributes(ofMark:)`` exists.
    public static func isExpiringMark(_ key: [UInt8], _ value: [UInt8]?) -> Bool {
        key.last == V2Path.slash && value == V2Layout.expiring
    }

    public static func attributes(ofMark mark: [UInt8]) -> [UInt8] { mark + [V2Path.slash] }

    /// Whether the key is one that a directory has for itself, apart from its mark.
    public static func isRecord(_ key: [UInt8], ofMark mark: [UInt8]) -> Bool {
        [V2Layout.Part.attributes, .lastDelete, .lastInOrder].contains { key == Array(mark.dropLast()) + $0.rawValue.utf8 }
    }

    /// The keys that could mark a directory above this key.
    public static func marks(above key: [UInt8]) -> [[UInt8]] {
        key.indices.dropLast().filter { key[$0] == V2Path.slash }.suffix(V2Path.maximumDepth + 1).map { Array(key[...$0]) }
    }

    /// Whether that value would let new in-order keys sort before existing ones, and so give a lock two holders. Names are at least
    /// the revision, so only a record that is ahead of it matters, as after an import.
    public static func breaksOrder(_ now: KeyValue, becoming value: [UInt8]) -> Bool {
        guard let last = lastInOrder(now.key, now.value), let other = lastInOrder(now.key, value) else { return false }
        return last > max(other, now.modRevision)
    }

    /// The number in a directory's record of its highest in-order name; nil for any other key.
    public static func lastInOrder(_ key: [UInt8], _ value: [UInt8]) -> Int64? {
        key.reversed().starts(with: V2Layout.Part.lastInOrder.rawValue.utf8.reversed()) ? V2Append.number(value) : nil
    }
}
