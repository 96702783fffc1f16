import Configuration
import MemberDaemon

extension RestartMethod {
    /// Only the package's unit is known to restart the member after ``ExitCode/restart``.
    static var ofThisProcess: RestartMethod {
        guard let unit = UnitEnvironment() else { return .execute }
        return .exit { () throws(ConfigurationError) in try unit.nextInputs.flatMap(MemberConfiguration.read) }
    }
}
