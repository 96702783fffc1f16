import Glibc
import Host
import Testing

@testable import Age

/// Files that other programs read and write.
@Suite struct OtherProgramTests {
    private static let program = "/usr/bin/age"

    @Test(.enabled(if: access(program, X_OK) == 0, "needs \(program), of Debian's package age"), arguments: [0, 65_536, 200_000])
    func ageReadsAndWritesTheSame(_ count: Int) throws {
        var random = SeededRandom(seed: UInt64(count))
        let folder = try ScratchFolder()
        let plain = Samples.bytes(count, &random)
        let other = try AgeIdentity.read(Array(Samples.secretText(&random).utf8))[0]

        try folder.write("key", Array("# a comment\n\n\(Samples.secretText)\n".utf8))
        try folder.write("ours", Samples.encrypt(plain, for: [other.recipient, AgeRecipient(Samples.publicText)]))
        #expect(folder.run("\(Self.program) --decrypt -i key ours > ours.plain") == 0)
        let isReadByAge = try folder.read("ours.plain") == plain
        #expect(isReadByAge)

        try folder.write("plain", plain)
        #expect(folder.run("\(Self.program) -r \(other.recipient) -r \(Samples.publicText) -o theirs plain") == 0)
        let isReadHere = try Samples.decrypt(folder.read("theirs"), with: [Samples.identity()]) == plain
        #expect(isReadHere)
    }
}
