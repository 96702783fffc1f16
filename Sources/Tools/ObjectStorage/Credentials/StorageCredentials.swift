/// What signs requests. Only the key's id can be printed.
struct StorageCredentials: Equatable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    let keyID: String
    let secret: String
    /// Of temporary credentials, else empty.
    let sessionToken: String

    var description: String { "key \(keyID)" }
    var debugDescription: String { description }
    var customMirror: Mirror { Mirror(self, children: ["keyID": keyID]) }

    var isPrintable: Bool { [keyID, secret, sessionToken].allSatisfy(\.isVisibleASCII) }
}

extension String {
    /// Anything else could break the header that it is sent in.
    var isVisibleASCII: Bool { utf8.allSatisfy { (0x21...0x7e).contains($0) } }
}
