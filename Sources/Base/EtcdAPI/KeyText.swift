import Bytes

/// Keys as reports show them.
public enum KeyText {
    private static let slash: UInt8 = UInt8(ascii: "/")
    private static let kubernetesRoot: [UInt8] = Array("/registry/".utf8)
    private static let longestGroup: Int = 128

    /// With Go's escapes, so that any bytes are unambiguous and safe to print.
    public static func escaped(_ key: [UInt8]) -> String {
        String(decoding: GoText.quoted(key).utf8.dropFirst().dropLast(), as: UTF8.self)
    }

    /// A user's name, which a client may make as long as a request.
    public static func name(_ user: ByteText) -> String { escaped(Array(user.bytes.prefix(256))) }

    /// `KEY`, `PREFIX*` or `FIRST..END`.
    public static func range(_ key: [UInt8], _ end: [UInt8]) -> String {
        let first: String = escaped(Array(key.prefix(longestGroup)))
        if end.isEmpty { return first }
        if end == [0] { return key == [0] ? "*" : first + ".." }
        return end == prefixRange(key).end ? first + "*" : first + ".." + escaped(Array(end.prefix(longestGroup)))
    }

    /// The prefix under which a key or range is counted: its first two names, or for Kubernetes its resource and namespace.
    public static func group(_ key: [UInt8], _ end: [UInt8] = []) -> [UInt8] {
        let shared: ArraySlice<UInt8> = sharedPrefix(key, end).prefix(longestGroup)
        // The longest is /registry/GROUP/RESOURCE/NAMESPACE/. What follows the last slash is the object's name.
        let depth: Int = shared.starts(with: kubernetesRoot) ? 4 : 2
        if let last = shared.indices.dropFirst().lazy.filter({ shared[$0] == slash }).prefix(depth).max() {
            return Array(shared[...last])
        }
        // Keys without a hierarchy mostly differ in a number.
        return Array(shared.prefix { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) })
    }

    /// What all keys of the range begin with.
    private static func sharedPrefix(_ key: [UInt8], _ end: [UInt8]) -> ArraySlice<UInt8> {
        guard let last = end.last else { return key[...] }
        let count: Int = zip(key, end).prefix { $0 == $1 }.count
        // A later page of a list begins in the middle of the prefix, and ends where the prefix does.
        let endsWithPrefix: Bool = count == end.count - 1 && count < key.count && last != 0 && key[count] == last - 1
        return end == [0] ? [] : key.prefix(endsWithPrefix ? count + 1 : count)
    }
}
