@testable import Age

/// The first byte is the size of the reads. The rest is an encrypted file, a file of identities or a recipient.
struct AgeTarget: FuzzTarget {
    private static let plaintext = Array("a backup".utf8)
    private let identities: [AgeIdentity]

    init() throws { identities = try AgeIdentity.read(Self.identityFile(1)) }

    private static func identityFile(_ byte: UInt8) -> [UInt8] {
        Array("# a key\n\(Bech32.encode("age-secret-key-", [UInt8](repeating: byte, count: 32)).uppercased())\n".utf8)
    }

    func seeds() throws -> [[UInt8]] {
        let own = identities.map(\.recipient)
        let others = try AgeIdentity.read(Self.identityFile(2)).map(\.recipient)
        let files = try [own, others + own].map { recipients in
            var encryptor = try AgeEncryptor(recipients)
            return try encryptor.take(Self.plaintext, isLast: true)
        }
        return (files + [Self.identityFile(1)] + own.map { Array($0.description.utf8) }).map { [100] + $0 }
    }

    func run(_ input: [UInt8]) throws {
        guard let readSize = input.first else { return }
        let file = Array(input.dropFirst())
        if (try? AgeIdentity.read(file)) != nil || (try? AgeRecipient(String(decoding: file, as: UTF8.self))) != nil { return }
        var decryptor = AgeDecryptor(identities)
        var plaintext: [UInt8] = []
        for chunk in file.chunks(of: Int(readSize) + 1) { plaintext += try decryptor.take(chunk, isLast: false) }
        plaintext += try decryptor.take([], isLast: true)
        verify(plaintext == Self.plaintext, "no modified file is accepted")
    }
}
