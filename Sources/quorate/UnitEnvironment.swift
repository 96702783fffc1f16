import Configuration
import Glibc
import LinuxHost
import LocalHost

/// The environment file of the package's unit that has started this process.
struct UnitEnvironment: Sendable {
    private let path: String
    /// A drop-in may have replaced the command line, which then does not come from the file.
    private let isUsed: Bool
    /// The variables that did not come from the file.
    private let fromDropIns: [String: String]

    /// nil without such a unit.
    init?() {
        guard let path = getenv("_QUORATE_ENVIRONMENT_FILE").map({ String(cString: $0) }) else { return nil }
        let arguments: [String] = EnvironmentFile.split(getenv("DAEMON_ARGS").map { String(cString: $0) } ?? "")
        (self.path, isUsed) = (path, ProcessArguments.texts.dropFirst(2).elementsEqual(arguments))
        let own: [String: String] = EnvironmentFile.read(path)?.variables ?? [:]
        fromDropIns = ConfigurationInputs.system(arguments: []).environment.filter { own[$0.key] != $0.value }
    }

    /// What the next start gets; nil if that is not known.
    var nextInputs: ConfigurationInputs? {
        guard isUsed, let file = EnvironmentFile.read(path) else { return nil }
        var inputs: ConfigurationInputs = .system(arguments: file.words("DAEMON_ARGS"))
        inputs.environment = file.variables.merging(fromDropIns) { $1 }
        return inputs
    }
}
