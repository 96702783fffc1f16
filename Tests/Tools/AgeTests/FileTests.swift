import Bytes
import Host
import Simulation
import Testing

@testable import Age

@Suite struct FileTests {
    private static let chunk = AgeEncryptor.chunkLength

    /// Written by age 1.1.1 for the example key.
    private static let writtenByAge = """
        YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBTK0IvaUViZkRaU3RFdVVRcnJhR0pEL1h1UitOekJkbnJLU1BYN09IdnlNCmt2c2txRE
        YySm9hbm5vcFZNSWRqRVVhSVhZWE9HMktNSVVMRmpFeDBrMVEKLS0tIHNkU1lqc0g3S1EzMGxRTnQxQ2lad2Nma213ZlU1L0UxVkRKdURWbHMy
        WE0KHhuY2fLLOE/Jm6ZVePKziWHjw1GzRe1xXg204FvrrJYRXjayVfNx3Qnf8si50zB9aw==
        """

    @Test func readsWhatAgeWrote() throws {
        let file = try #require(Base64.decodePadded(Array(Self.writtenByAge.utf8)))
        #expect(try Samples.decrypt(file, with: [Samples.identity()]) == Array("a quorum of hosts".utf8))
    }

    @Test(arguments: [0, 1, chunk - 1, chunk, chunk + 1, 2 * chunk - 1, 2 * chunk, 2 * chunk + 1, 5 * chunk])
    func whatIsEncryptedComesBack(_ count: Int) throws {
        for seed in UInt64(1)...scaled(1, long: 3) {
            var random = SeededRandom(seed: seed)
            let identities = try (1...3).map { _ in try AgeIdentity.read(Array(Samples.secretText(&random).utf8))[0] }
            let plain = Samples.bytes(count, &random)
            let pieces = { (count: Int) in (0..<4).map { _ in Int.random(in: 0...(count / 2 + 1), using: &random) } }
            let file = try Samples.encrypt(plain, for: identities.map(\.recipient), pieces: pieces(count))
            #expect(!plain.isEmpty || !file.isEmpty)
            for identity in identities {
                let isSame = try Samples.decrypt(file, with: [identity], pieces: pieces(file.count)) == plain
                #expect(isSame, "seed \(seed)")
            }
            let stranger = try Samples.identity()
            let problem = #expect(throws: AgeProblem.self) { try Samples.decrypt(file, with: [stranger]) }
            #expect(problem == .noMatch("the file is encrypted to other recipients: the identity does not match"))
        }
    }

    @Test func nobodyIsNoRecipient() {
        #expect(throws: AgeProblem.self) { _ = try AgeEncryptor([]) }
    }

    @Test func twoFilesAreNeverAlike() throws {
        let recipient = try AgeRecipient(Samples.publicText)
        let files = try (1...2).map { _ in try Samples.encrypt([1, 2, 3], for: [recipient]) }
        #expect(files[0].suffix(19) != files[1].suffix(19))
    }

    /// Every bit that is changed and every place where the file is cut, fed whole and in single bytes.
    @Test func noDamageGoesUnnoticed() throws {
        let identity = try Samples.identity()
        let file = try Samples.encrypt(Array("a quorum of hosts".utf8), for: [identity.recipient])
        let single = [Int](repeating: 1, count: file.count)
        for place in file.indices {
            for bit in 0..<8 {
                var damaged = file
                damaged[place] ^= 1 << UInt8(bit)
                #expect(throws: AgeProblem.self) { try Samples.decrypt(damaged, with: [identity]) }
            }
            let cut = Array(file[..<place])
            #expect(throws: AgeProblem.self) { try Samples.decrypt(cut, with: [identity]) }
            #expect(throws: AgeProblem.self) { try Samples.decrypt(cut, with: [identity], pieces: single) }
        }
        #expect(throws: AgeProblem.self) { try Samples.decrypt(file + [0], with: [identity]) }
        #expect(try Samples.decrypt(file, with: [identity], pieces: single) == Array("a quorum of hosts".utf8))
    }

    @Test(arguments: 1...200) func randomBytesAreRefused(_ seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let identity = try Samples.identity()
        let beginnings = [[], FileHeader.versionLine, FileHeader.versionLine + Array("-> X25519 ".utf8)]
        let letters = Array("\n\n\n  -->AZaz09+/=\r\0".utf8)
        let file = beginnings[Int(seed) % 3] + (0..<100).map { _ in letters.randomElement(using: &random) ?? 0 }
        #expect(throws: AgeProblem.self) { try Samples.decrypt(file, with: [identity]) }
    }

    // MARK: The payload

    private struct Payload {
        var bytes: [UInt8]
        let cipher: SealingCipher

        /// A whole file with chunks that a test seals itself.
        init(for identity: AgeIdentity) throws {
            let fileKey = SecretBytes(count: 16) { $0.update(repeating: 7) }
            let nonce = [UInt8](repeating: 9, count: 16)
            bytes = try FileHeader.write([WrappedKey.wrap(fileKey, for: identity.recipient)], fileKey: fileKey) + nonce
            cipher = try SealingCipher(Cryptography.deriveKey(from: fileKey, salt: nonce, info: "payload"))
        }

        mutating func add(_ count: Int, number: UInt64, isLast: Bool) throws {
            try cipher.seal([UInt8](repeating: 1, count: count)[...], number: number, isLast: isLast, into: &bytes)
        }
    }

    @Test(
        arguments: [
            ([], "truncated", 0), ([(chunk, 0, false)], "truncated", 0),
            ([(chunk, 0, false), (0, 1, true)], "the last chunk is empty", chunk),
            ([(chunk, 0, true), (5, 1, true)], "trailing bytes after the last chunk", 0),
            ([(5, 0, true), (5, 1, true)], "chunk 1 is corrupt or truncated", 0),
            ([(chunk, 0, false), (5, 2, true)], "chunk 2 is corrupt or truncated", chunk),
            ([(chunk, 0, false), (chunk, 1, false), (5, 2, false)], "truncated", 2 * chunk),
        ] as [([(Int, UInt64, Bool)], String, Int)])
    func chunksOutOfPlace(_ chunks: [(Int, UInt64, Bool)], _ expected: String, _ handedOut: Int) throws {
        let identity = try Samples.identity()
        var payload = try Payload(for: identity)
        for (count, number, isLast) in chunks { try payload.add(count, number: number, isLast: isLast) }
        var plain: [UInt8] = []
        // What is in order comes before the piece that is not.
        let pieces = [payload.bytes.count - 10]
        #expect(throws: AgeProblem.payload(expected)) {
            try Samples.decrypt(payload.bytes, with: [identity], pieces: pieces, into: &plain)
        }
        #expect(plain.count == handedOut && plain.allSatisfy { $0 == 1 })
    }
}
