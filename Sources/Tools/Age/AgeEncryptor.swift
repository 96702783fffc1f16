/// Writes a file of the format age-encryption.org/v1, in pieces of any size: `age -d` reads it.
public struct AgeEncryptor: ~Copyable {
    /// What is sealed at once. Only the last chunk is shorter.
    static let chunkLength = 64 << 10
    static let nonceLength = 16

    private let cipher: SealingCipher
    private var chunkNumber: UInt64 = 0
    /// Not sealed yet: the last chunk must be known as such.
    private var waiting: [UInt8]
    /// What stands before the first chunk, until it is handed out.
    private var beginning: [UInt8]
    private var hasEnded = false

    /// - Parameter recipients: each of them alone can read the file.
    public init(_ recipients: [AgeRecipient]) throws(AgeProblem) {
        guard !recipients.isEmpty else { throw .key("no recipient to encrypt to") }
        let fileKey = try Cryptography.randomBytes(WrappedKey.fileKeyLength)
        var stanzas: [FileHeader.Stanza] = []
        for recipient in recipients { stanzas.append(try WrappedKey.wrap(fileKey, for: recipient)) }
        let nonce = try Cryptography.randomBytes(Self.nonceLength).read { Array($0) }
        let beginning = try FileHeader.write(stanzas, fileKey: fileKey) + nonce
        let cipher = try SealingCipher(Cryptography.deriveKey(from: fileKey, salt: nonce, info: "payload"))
        // All at once: a value that cannot be copied is made whole or not at all.
        self.beginning = beginning
        self.cipher = cipher
        waiting = []
    }

    /// Takes the next bytes of the plain file and returns the next ones of the encrypted one. Nothing may follow the last call.
    public mutating func take(_ bytes: [UInt8], isLast: Bool) throws(AgeProblem) -> [UInt8] {
        precondition(!hasEnded, "the encrypted file has ended")
        var output = beginning
        beginning = []
        waiting += bytes
        output.reserveCapacity(output.count + waiting.count + (waiting.count / Self.chunkLength + 1) * SealingCipher.tagLength)
        var taken = 0
        while waiting.count - taken > Self.chunkLength {
            try seal(waiting[taken..<(taken + Self.chunkLength)], isLast: false, into: &output)
            taken += Self.chunkLength
        }
        if isLast {
            try seal(waiting[taken...], isLast: true, into: &output)
            taken = waiting.count
            hasEnded = true
        }
        waiting.removeFirst(taken)
        return output
    }

    private mutating func seal(_ chunk: ArraySlice<UInt8>, isLast: Bool, into output: inout [UInt8]) throws(AgeProblem) {
        try cipher.seal(chunk, number: chunkNumber, isLast: isLast, into: &output)
        chunkNumber += 1
    }
}
