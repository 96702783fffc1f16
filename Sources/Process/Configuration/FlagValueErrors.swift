import Bytes
import CommandLine

/// Errors of a daemon's command line. Go's `flag` package exits with 2, and cobra, which etcd's proxies use, with 1.
extension FlagConvention {
    func failure(_ error: FlagError) -> ConfigurationError {
        if case .syntax = error { return .usage(error.message(self)) }
        return self == .go ? .usage(error.message(self)) : ConfigurationError("Error: " + error.message(self))
    }

    func invalidValue<Root>(
        _ value: String, of setting: SettingOf<Root>, _ problem: ValueProblem
    ) -> ConfigurationError {
        let target = setting.target
        let allowed = " (allowed: \(target.allowed))"
        switch self {
        case .go where target.isTruth:
            return .usage("invalid boolean value \(GoText.quoted(value)) for -\(setting.name): \(problem.reason)\(allowed)")
        case .go:
            return .usage(
                "invalid value \(GoText.quoted(value.argumentBytes)) for flag -\(setting.name): \(problem.reason)\(allowed)")
        case .cobra:
            let reason = Self.reason(value, target, problem)
            return ConfigurationError(
                "Error: invalid argument \(GoText.quoted(value)) for \"--\(setting.name)\" flag: \(reason)\(allowed)")
        }
    }

    /// `pflag` passes on what Go's `strconv` and `time` say.
    private static func reason<Root>(_ value: String, _ target: SettingTargetOf<Root>, _ problem: ValueProblem) -> String {
        let parser: String
        switch target.syntax {
        case .truth: parser = "ParseBool"
        case .number: parser = target.isSigned ? "ParseInt" : "ParseUint"
        case .duration:
            do {
                _ = try DurationText.nanoseconds(value)
                return problem.reason
            } catch {
                return error.reason
            }
        case .text, .list: return problem.reason
        }
        return "strconv.\(parser): parsing \(GoText.quoted(value)): \(problem == .range ? problem.reason : "invalid syntax")"
    }
}
