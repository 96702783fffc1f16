/// A rule for which endpoints are near: a host, a suffix of host names (`.zone-a.example`), or a network (`10.1.0.0/16`).
public enum AddressPattern: Hashable, Sendable {
    case host(String)
    case suffix(String)
    case network(base: IPAddressBytes, bits: Int)

    /// nil when the text is none of the three.
    public init?(_ text: String) {
        if let slash = text.firstIndex(of: "/") {
            guard let base = IPAddressBytes(String(text[..<slash])), let bits = Int(text[text.index(after: slash)...]),
                (0...base.bytes.count * 8).contains(bits)
            else { return nil }
            self = .network(base: base, bits: bits)
        } else if text.hasPrefix("."), text.utf8.count > 1 {
            self = .suffix(text)
        } else if !text.isEmpty {
            self = .host(text)
        } else {
            return nil
        }
    }

    public func matches(_ endpoint: EndpointAddress) -> Bool {
        switch self {
        case .host(let host): return endpoint.host == host || endpoint.authority == host
        case .suffix(let suffix): return endpoint.host.hasSuffix(suffix)
        case .network(let base, let bits):
            guard let address = IPAddressBytes(endpoint.host), address.bytes.count == base.bytes.count else { return false }
            return (0..<bits).allSatisfy { (bit: Int) -> Bool in
                let difference: UInt8 = base.bytes[bit / 8] ^ address.bytes[bit / 8]
                let mask: UInt8 = 0x80 >> UInt8(bit % 8)
                return difference & mask == 0
            }
        }
    }
}
