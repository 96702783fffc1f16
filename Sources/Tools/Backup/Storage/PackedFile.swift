import Age
import Bytes
import CommandLine
import DataFiles
import Digests
import Host

/// Large files as they are stored: compressed, then encrypted if that is wanted. Memory does not grow with them.
enum PackedFile {
    struct Stored: Equatable {
        let size: Int
        /// Of what is stored.
        let sha256: String
    }

    static func pack(
        _ source: String, to target: String, for recipients: [AgeRecipient], on disk: any Disk,
        _ manner: GrowingFile.Manner = .fast
    ) throws(CommandFailure) -> Stored {
        var stored = try GrowingFile(target, on: disk, manner)
        defer { stored.close() }
        var compressor = try Zstandard.Compressor()
        var sealing = try Sealing(recipients)
        var hash = SHA256()
        func store(_ packed: [UInt8], isLast: Bool = false) throws(CommandFailure) {
            try sealing.take(packed, isLast: isLast).withBytes { (bytes) throws(CommandFailure) in
                hash.update(bytes)
                try stored.append(bytes)
            }
        }
        try FilePieces.read(source, on: disk) { (piece) throws(CommandFailure) in try store(try compressor.take(piece)) }
        try store(try compressor.take(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true), isLast: true)
        try stored.finish()
        return Stored(size: stored.size, sha256: FileDigest.hexadecimal(hash.finish()))
    }

    /// Encryption, or nothing.
    private struct Sealing: ~Copyable {
        private var encryptor: AgeEncryptor?

        init(_ recipients: [AgeRecipient]) throws(CommandFailure) {
            do throws(AgeProblem) { self.init(encryptor: recipients.isEmpty ? nil : try AgeEncryptor(recipients)) } catch {
                throw CommandFailure(error.description)
            }
        }

        private init(encryptor: consuming AgeEncryptor?) { self.encryptor = encryptor }

        mutating func take(_ bytes: [UInt8], isLast: Bool) throws(CommandFailure) -> [UInt8] {
            do throws(AgeProblem) { return try encryptor?.take(bytes, isLast: isLast) ?? bytes } catch {
                throw CommandFailure(error.description)
            }
        }
    }

    /// Opens what `pack` wrote, piece by piece.
    struct Unpacking: ~Copyable {
        private var decryptor: AgeDecryptor?
        private var decompressor: Zstandard.Decompressor

        /// - Parameter identities: nil where nothing is encrypted.
        init(_ identities: [AgeIdentity]?) throws(CommandFailure) {
            if identities?.isEmpty == true { throw BackupKeys.isMissing }
            self.init(identities, try Zstandard.Decompressor())
        }

        private init(_ identities: [AgeIdentity]?, _ decompressor: consuming Zstandard.Decompressor) {
            self.decompressor = decompressor
            decryptor = identities.map { AgeDecryptor($0) }
        }

        var isComplete: Bool { decompressor.isComplete }

        mutating func take(
            _ piece: UnsafeRawBufferPointer, isLast: Bool = false, _ emit: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
        ) throws(CommandFailure) {
            let packed: [UInt8]?
            do throws(AgeProblem) { packed = try decryptor?.take(Array(piece), isLast: isLast) } catch {
                throw CommandFailure(error.description)
            }
            guard let packed else { return try decompressor.take(piece, emit) }
            try packed.withBytes { (packed) throws(CommandFailure) in try decompressor.take(packed, emit) }
        }
    }
}
