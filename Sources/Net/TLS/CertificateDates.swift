import Bytes
import COpenSSL
import Glibc
import Synchronization

/// A certificate's period of validity, in Unix seconds.
public struct CertificateDates: Hashable, Sendable {
    public let notBefore: Int64
    public let notAfter: Int64

    public init(notBefore: Int64, notAfter: Int64) {
        self.notBefore = notBefore
        self.notAfter = notAfter
    }

    /// nil if a date is malformed.
    init?(_ certificate: OpaquePointer) {
        func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64? {
            var parts = tm()
            return time != nil && ASN1_TIME_to_tm(time, &parts) == 1 ? Int64(timegm(&parts)) : nil
        }
        guard let start = seconds(X509_get0_notBefore(certificate)), let end = seconds(X509_get0_notAfter(certificate)) else {
            return nil
        }
        self.init(notBefore: start, notAfter: end)
    }

    /// Continues a sentence about the certificate; nil if it is valid at that time. A wrong clock looks the same, so the text names it.
    public func problem(at now: Int64) -> String? {
        if now > notAfter { return "expired at \(CalendarTime(seconds: notAfter).rfc3339), unless this host's clock is ahead" }
        guard now < notBefore else { return nil }
        return
            "is not valid before \(CalendarTime(seconds: notBefore).rfc3339): this host's clock is behind, or the issuer's was ahead"
    }

    /// What is wrong with the first certificate of a file; nil where nothing is, or where it cannot be read.
    public static func problem(of file: String) -> String? {
        guard let certificate = try? CredentialFiles.certificates(file).first else { return nil }
        return certificate.withPointer { pointer in
            if X509_cmp_current_time(X509_get0_notAfter(pointer)) < 0 { return "the certificate has expired" }
            return X509_cmp_current_time(X509_get0_notBefore(pointer)) > 0 ? "the certificate is not valid yet" : nil
        }
    }
}

/// A certificate that a listener or a dialer depends on.
public struct CertificateInUse: Equatable, Sendable {
    /// The name of the listener or dialer, followed by `-chain` for an intermediate and by `-ca` for a trusted CA.
    public let use: String
    public let file: String
    public let dates: CertificateDates

    public init(use: String, file: String, dates: CertificateDates) {
        self.use = use
        self.file = file
        self.dates = dates
    }
}

/// The certificates that new connections of one TLS context get. Files that the context has rejected, such as a renewed certificate with the
/// wrong key, do not count.
public final class CertificateSource: Sendable {
    private let use: String
    private let files: ReloadingContext
    private let certificateFile: String
    private let caFile: String
    private let cache: Mutex<(context: LibraryContext, certificates: [CertificateInUse])?> = Mutex(nil)

    public init(_ use: String, _ context: TLSServerContext) {
        self.use = use
        files = context.files
        certificateFile = context.settings.certificateFile
        caFile = context.settings.trustedAuthorityFile
    }

    public init(_ use: String, _ context: TLSClientContext) {
        self.use = use
        files = context.files
        certificateFile = context.settings.certificateFile
        caFile = context.settings.skipsVerification ? "" : context.settings.trustedAuthorityFile
    }

    /// Loads files that have changed, so it may block. Otherwise it costs one `stat` per file.
    public func certificates() -> [CertificateInUse] {
        let context = files.current()
        return cache.withLock { cache in
            if let cache, cache.context === context { return cache.certificates }
            let found = read(context)
            cache = (context, found)
            return found
        }
    }

    /// The leaf, the intermediate that expires first, and one trusted CA.
    private func read(_ context: LibraryContext) -> [CertificateInUse] {
        defer {
            LibraryErrors.clear()
            extendLifetime(context)
        }
        let chain = Self.chain(of: context)
        // Verifiers use their own copy of a root, not one that is sent to them.
        let intermediates = chain.dropFirst().filter { !hasIssued($0, $0) }.compactMap { CertificateDates($0) }
        let found: [(suffix: String, file: String, dates: CertificateDates?)] = [
            ("", certificateFile, chain.first.flatMap { CertificateDates($0) }),
            ("-chain", certificateFile, intermediates.min { $0.notAfter < $1.notAfter }),
            ("-ca", caFile, relevantCA(for: chain)),
        ]
        return found.compactMap { each in each.dates.map { CertificateInUse(use: use + each.suffix, file: each.file, dates: $0) }
        }
    }

    /// A bundle may hold retired CAs, whose expiry is harmless. The CA of this side's own chain is the one known to be in use. Without it,
    /// the bundle is usable until its last CA expires.
    private func relevantCA(for chain: [OpaquePointer]) -> CertificateDates? {
        guard !caFile.isEmpty, let bundle = try? CredentialFiles.authorities(caFile) else { return nil }
        let issuers = bundle.filter { $0.withPointer { issuer in chain.contains { hasIssued(issuer, $0) } } }
        return (issuers.isEmpty ? bundle : issuers).compactMap { $0.withPointer { CertificateDates($0) } }
            .max { $0.notAfter < $1.notAfter }
    }

    /// The leaf first. The pointers belong to `context`, which never changes, and are valid for as long as it lives.
    private static func chain(of context: LibraryContext) -> [OpaquePointer] {
        guard let leaf = SSL_CTX_get0_certificate(context.pointer) else { return [] }
        var stack: OpaquePointer?
        guard SSL_CTX_ctrl(context.pointer, SSL_CTRL_GET_CHAIN_CERTS, 0, &stack) == 1, let stack else { return [leaf] }
        return [leaf] + (0..<max(0, OPENSSL_sk_num(stack))).compactMap { OpaquePointer(OPENSSL_sk_value(stack, $0)) }
    }
}
