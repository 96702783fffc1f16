import Bytes
import COpenSSL
import Glibc
import Host
import LinuxHost

/// Files of certificates, read whole and parsed.
enum CredentialFiles {
    /// Larger than any bundle of authorities or sensible revocation list.
    private static let maximumBytes = 64 << 20

    static func contents(_ path: String) throws(TLSError) -> [UInt8] {
        do { return try SmallFile.contents(path, limit: maximumBytes) } catch { throw .disk(error) }
    }

    /// All certificates of a PEM text, in its order; other blocks are skipped.
    static func certificates(_ path: String) throws(TLSError) -> [Certificate] {
        try certificates(path) { PEM_read_bio_X509($0, nil, refusePassword, nil) }
    }

    /// The same with what OpenSSL's "TRUSTED CERTIFICATE" blocks say besides: what the authority is trusted for.
    static func authorities(_ path: String) throws(TLSError) -> [Certificate] {
        try certificates(path) { PEM_read_bio_X509_AUX($0, nil, refusePassword, nil) }
    }

    private static func certificates(
        _ path: String, _ next: (OpaquePointer) -> OpaquePointer?
    ) throws(TLSError) -> [Certificate] {
        let text = try pem(path)
        var found: [Certificate] = []
        LibraryErrors.clear()
        reading(text.bytes) { source in
            while let certificate = next(source) { found.append(Certificate(owning: certificate)) }
        }
        let error = ERR_peek_last_error()
        let isAtEnd = copenssl_library(error) == ERR_LIB_PEM && copenssl_reason(error) == PEM_R_NO_START_LINE
        guard isAtEnd || error == 0 else {
            let reason = LibraryErrors.take(otherwise: "it cannot be read")
            throw .file(path: path, reason: "certificate \(found.count + 1): \(reason)")
        }
        LibraryErrors.clear()
        guard !found.isEmpty else {
            let others = text.labels.isEmpty ? "" : " (found: \(Self.list(text.labels)))"
            throw .file(path: path, reason: "tls: failed to find any PEM data in certificate input" + others)
        }
        return found
    }

    static func key(_ path: String) throws(TLSError) -> PrivateKey {
        let text = try pem(path)
        LibraryErrors.clear()
        guard let key = reading(text.bytes, { PEM_read_bio_PrivateKey($0, nil, refusePassword, nil) }) else {
            let reason = LibraryErrors.take(otherwise: "no key found")
            throw .file(path: path, reason: "tls: failed to read the key: " + (Self.whyNoKey(text) ?? reason))
        }
        return PrivateKey(owning: key)
    }

    /// All public keys of a PEM text, those of its certificates among them.
    static func publicKeys(_ path: String) throws(TLSError) -> [PrivateKey] {
        let text = try pem(path)
        var found: [PrivateKey] = []
        reading(text.bytes) { source in
            while let key = PEM_read_bio_PUBKEY(source, nil, refusePassword, nil) { found.append(PrivateKey(owning: key)) }
        }
        reading(text.bytes) { source in
            while let certificate = PEM_read_bio_X509(source, nil, refusePassword, nil) {
                if let key = X509_get_pubkey(certificate) { found.append(PrivateKey(owning: key)) }
                X509_free(certificate)
            }
        }
        LibraryErrors.clear()
        guard !found.isEmpty else {
            let others = text.labels.isEmpty ? "" : " (found: \(Self.list(text.labels)))"
            throw .file(path: path, reason: "no public key found" + others)
        }
        return found
    }

    /// What people give for a key.
    private static func whyNoKey(_ text: PEMText) -> String? {
        if text.labels.isEmpty { return "the file has no PEM data" }
        if !text.labels.contains(where: { $0.hasSuffix("PRIVATE KEY") }) {
            return "found \(list(text.labels)) and no private key"
        }
        let isEncrypted =
            text.labels.contains("ENCRYPTED PRIVATE KEY")
            || String(decoding: text.bytes.prefix(1 << 16), as: UTF8.self).contains("ENCRYPTED\n")
        return isEncrypted ? "it is encrypted; remove the passphrase: openssl pkey -in KEY -out NEW" : nil
    }

    private static func list(_ labels: [String]) -> String {
        var seen: Set<String> = []
        return labels.filter { seen.insert($0).inserted }.prefix(4).joined(separator: ", ")
    }

    private static func pem(_ path: String) throws(TLSError) -> PEMText {
        let text = PEMText(try contents(path))
        if let label = text.unfinished { throw .file(path: path, reason: "the PEM block \"\(label)\" has no END line") }
        return text
    }

    /// Serial numbers, without sign and leading zeros, that the file's revocation lists name.
    static func revokedSerials(_ path: String) throws(TLSError) -> Set<[UInt8]> {
        let bytes = try contents(path)
        let text = PEMText(bytes)
        var serials: Set<[UInt8]> = []
        LibraryErrors.clear()
        let lists = text.labels.filter { $0 == "X509 CRL" }.count
        let read =
            lists > 0
            ? reading(text.bytes) { addSerials(&serials, from: $0) { PEM_read_bio_X509_CRL($0, nil, refusePassword, nil) } }
            : reading(bytes) { addSerials(&serials, from: $0) { d2i_X509_CRL_bio($0, nil) } }
        LibraryErrors.clear()
        guard read > 0, read >= lists, text.unfinished == nil || lists == 0 else {
            throw .file(path: path, reason: "x509: malformed crl")
        }
        return serials
    }

    /// How many lists were read.
    private static func addSerials(
        _ serials: inout Set<[UInt8]>, from source: OpaquePointer, _ next: (OpaquePointer) -> OpaquePointer?
    ) -> Int {
        var count = 0
        while let list = next(source) {
            defer { X509_CRL_free(list) }
            count += 1
            guard let revoked = X509_CRL_get_REVOKED(list) else { continue }
            for index in 0..<max(0, copenssl_count_revoked(revoked)) {
                if let serial = copenssl_revoked_serial_at(revoked, index) { serials.insert(magnitude(serial)) }
            }
        }
        return count
    }

    /// Lends bytes as a BIO.
    static func reading<Result>(_ bytes: [UInt8], _ body: (OpaquePointer) -> Result) -> Result {
        bytes.withUnsafeBytes { raw in
            // Files are read up to ``maximumBytes``. Where memory is short, Swift's own allocations end the process as well.
            guard let source = BIO_new_mem_buf(raw.baseAddress ?? UnsafeRawPointer(bitPattern: 1), Int32(raw.count)) else {
                preconditionFailure("OpenSSL is out of memory")
            }
            defer { BIO_free(source) }
            return body(source)
        }
    }

    static func magnitude(_ integer: UnsafePointer<ASN1_INTEGER>) -> [UInt8] {
        let bytes = UnsafeBufferPointer(start: ASN1_STRING_get0_data(integer), count: Int(ASN1_STRING_length(integer)))
        return Array(bytes.drop { $0 == 0 })
    }
}

/// Encrypted keys are refused: without this OpenSSL would ask for the password on the terminal.
func refusePassword(_: UnsafeMutablePointer<CChar>?, _: Int32, _: Int32, _: UnsafeMutableRawPointer?) -> Int32 { 0 }

/// A certificate of the library's, freed with the last reference: use the pointer inside ``withPointer(_:)`` only.
final class Certificate {
    private let pointer: OpaquePointer
    init(owning pointer: OpaquePointer) { self.pointer = pointer }
    deinit { X509_free(pointer) }

    func withPointer<Result, Failure: Error>(_ body: (OpaquePointer) throws(Failure) -> Result) throws(Failure) -> Result {
        defer { extendLifetime(self) }
        return try body(pointer)
    }
}

/// A key, likewise.
final class PrivateKey {
    private let pointer: OpaquePointer
    init(owning pointer: OpaquePointer) { self.pointer = pointer }
    deinit { EVP_PKEY_free(pointer) }

    func withPointer<Result, Failure: Error>(_ body: (OpaquePointer) throws(Failure) -> Result) throws(Failure) -> Result {
        defer { extendLifetime(self) }
        return try body(pointer)
    }
}
