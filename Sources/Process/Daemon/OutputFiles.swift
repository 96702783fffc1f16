import Configuration
import Glibc
import LinuxHost

extension LoggingSettings {
    /// The outputs that are paths.
    public var files: [String] {
        outputs.filter { !["default", "stderr", "stdout", "systemd/journal", "/dev/null"].contains($0) }
    }
}

extension MemberConfiguration {
    public var dataPaths: [String] { [dataDirectory, walDirectory].filter { !$0.isEmpty } }

    /// The files that the member appends to.
    public var outputFiles: [String] {
        (logging.outputs.contains("/dev/null") ? [] : logging.files)
            + (audit.path.isEmpty || AuditSettings.isStream(audit.path) ? [] : [audit.path])
    }

    /// Checks that the start can open the ``outputFiles``, without creating one.
    /// - Parameter applies: whether the start would get the same error number for a path.
    public func checkOutputFiles(where applies: (String, Int32) -> Bool) throws(ConfigurationError) {
        for path in outputFiles {
            let descriptor: Int32 = open(path, O_WRONLY | O_APPEND | O_NONBLOCK | O_NOCTTY | O_CLOEXEC)
            var code: Int32 = descriptor < 0 ? errno : 0
            if descriptor >= 0 { close(descriptor) }
            if code == ENOENT { code = Self.creationError(path) }
            guard code != 0, applies(path, code) else { continue }
            let setting: String = path == audit.path ? "--audit-log" : "--log-outputs"
            throw ConfigurationError("\(setting): open \(path): \(String(cString: strerror(code)).lowercased())")
        }
    }

    /// 0 if the file can be created.
    private static func creationError(_ path: String) -> Int32 {
        guard path.last != "/" else { return EISDIR }
        let directory: String = LinuxDisk().parent(of: path)
        var link: [CChar] = Array(repeating: 0, count: Int(PATH_MAX))
        let length: Int = readlink(path, &link, link.count)
        guard length > 0 else { return access(directory, W_OK | X_OK) == 0 ? 0 : errno }
        let target: String = String(decoding: link[..<length].map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        return creationError(target.hasPrefix("/") ? target : directory + "/" + target)
    }
}
