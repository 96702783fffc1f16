import COpenSSL
import Glibc
import LinuxHost

/// The host's CA certificates, from where Go finds them: one bundle, and every file of some directories, whatever its name.
/// Files and certificates that cannot be read are skipped, and so is everything beyond the limits.
struct SystemAuthorities {
    private static let bundles: [String] = [
        "/etc/ssl/certs/ca-certificates.crt",  // Debian, Ubuntu, Arch
        "/etc/pki/tls/certs/ca-bundle.crt",  // RHEL, Fedora
        "/etc/ssl/ca-bundle.pem",  // SUSE
        "/etc/pki/tls/cacert.pem",  // OpenELEC
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  // RHEL 7
        "/etc/ssl/cert.pem",  // Alpine
    ]
    private static let directories: [String] = ["/etc/ssl/certs", "/etc/pki/tls/certs"]
    private static let maximumFileBytes: Int = 8 << 20
    private static let endMark: [UInt8] = Array("-----END ".utf8)

    private var remainingBytes: Int = 32 << 20
    private var remainingEntries: Int = 10_000
    /// Most hosts have each CA three times, and parsing is the expensive step.
    private var seen: Set<[UInt8]> = []
    private var found: [Certificate] = []

    static func read() -> [Certificate] {
        var reader: SystemAuthorities = SystemAuthorities()
        for path in variable("SSL_CERT_FILE").map({ [$0] }) ?? bundles where reader.addFile(path) { break }
        for path in variable("SSL_CERT_DIR")?.split(whereSeparator: { $0 == ":" }).map(String.init) ?? directories {
            reader.addDirectory(path)
        }
        LibraryErrors.clear()
        return reader.found
    }

    /// An empty variable counts as unset.
    private static func variable(_ name: String) -> String? {
        getenv(name).map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
    }

    private mutating func addDirectory(_ directory: String) {
        for name in ((try? LinuxDisk().list(directory)) ?? []).prefix(remainingEntries) {
            remainingEntries -= 1
            let path: String = directory + "/" + name
            var status: stat = stat()
            // A pipe or a device might never end.
            guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size <= fileLimit else { continue }
            _ = addFile(path)
        }
    }

    private var fileLimit: Int { min(Self.maximumFileBytes, remainingBytes) }

    /// Returns whether the file could be read.
    private mutating func addFile(_ path: String) -> Bool {
        guard let bytes = try? SmallFile.contents(path, limit: fileLimit) else { return false }
        remainingBytes -= bytes.count
        let text: [UInt8] = PEMText(bytes).bytes
        var start: Int = 0
        for line in text.split(separator: 0x0A) where line.starts(with: Self.endMark) {
            addBlock(Array(text[start..<line.endIndex]))
            start = line.endIndex + 1
        }
        return true
    }

    private mutating func addBlock(_ block: [UInt8]) {
        guard seen.insert(block).inserted,
            let certificate = CredentialFiles.reading(block, { PEM_read_bio_X509_AUX($0, nil, refusePassword, nil) })
        else { return }
        found.append(Certificate(owning: certificate))
    }
}
