import Bytes
import CommandLine

typealias SettingTarget = SettingTargetOf<MemberConfiguration>

/// How a setting is written.
enum SettingSyntax: String, Sendable, Equatable {
    case text, truth, number, duration, list
}

/// How a setting's text becomes a value of the configuration and back.
struct SettingTargetOf<Root: ConfigurationRoot>: Sendable {
    typealias ConfigurationPath<Value> = WritableKeyPath<Root, Value> & Sendable
    typealias Writer = @Sendable (inout Root, String) throws(ValueProblem) -> Void

    let syntax: SettingSyntax
    /// What may be given, for error messages.
    let allowed: String
    /// The current value as text: the default, when asked of an untouched configuration.
    let read: @Sendable (Root) -> String
    let write: Writer
    /// The feature gate behind a truth flag, if one is.
    var feature: Feature?
    /// The value is checked and then forgotten, so that reading cannot tell whether one was given.
    var keepsNothing = false
    /// A number that may be negative.
    var isSigned = false
    /// A text that is a number most of the time.
    var mayBeNumber = false
    /// The writer gets a string of `ArgumentBytes`. Others get U+FFFD in place of invalid UTF-8.
    var takesBytes = false
    /// For a setting that a file has as a section: turns that into the text of its flag.
    var sectionText: (@Sendable (YAMLNode) throws(YAMLProblem) -> String)?

    /// For a value that has several spellings: a text that is the same for all of them.
    var readMeaning: (@Sendable (Root) -> String)?

    func meaning<Value>(_ path: KeyPath<Root, Value> & Sendable) -> SettingTargetOf {
        var target: SettingTargetOf = self
        target.readMeaning = { String(describing: $0[keyPath: path]) }
        return target
    }

    /// On the command line such a flag needs no value: alone it means true.
    var isTruth: Bool { syntax == .truth }
}

extension SettingTargetOf {
    /// A setting that is stored in one property.
    static func value<Value>(
        _ path: ConfigurationPath<Value>, _ syntax: SettingSyntax, allowed: String,
        show: @escaping @Sendable (Value) -> String = { "\($0)" },
        parse: @escaping @Sendable (String) throws(ValueProblem) -> Value
    ) -> SettingTargetOf {
        SettingTargetOf(syntax: syntax, allowed: allowed, read: { show($0[keyPath: path]) }) {
            configuration, text throws(ValueProblem) in
            configuration[keyPath: path] = try parse(text)
        }
    }

    static func text(_ path: ConfigurationPath<String>, allowed: String = "any text") -> SettingTargetOf {
        value(path, .text, allowed: allowed, parse: { $0 })
    }

    /// A key or a prefix of keys, in any encoding.
    static func key(_ path: ConfigurationPath<[UInt8]>) -> SettingTargetOf {
        var target = value(path, .text, allowed: "any bytes", show: { ArgumentBytes.text($0) }, parse: { $0.argumentBytes })
        target.takesBytes = true
        return target
    }

    /// A text that becomes part of a key. Replacing its invalid bytes would name another key.
    static func textInKey(_ path: ConfigurationPath<String>) -> SettingTargetOf {
        var target = value(path, .text, allowed: "any text in UTF-8") { text throws(ValueProblem) in
            guard let valid = String(validating: text.argumentBytes, as: UTF8.self) else {
                throw ValueProblem(reason: "not UTF-8")
            }
            return valid
        }
        target.takesBytes = true
        return target
    }

    static func truth(_ path: ConfigurationPath<Bool>) -> SettingTargetOf {
        value(path, .truth, allowed: "true or false", parse: NumberText.truth)
    }

    static func unsigned(_ path: ConfigurationPath<UInt64>, bits: Int = 64) -> SettingTargetOf {
        let allowed = bits == 64 ? "a whole number, not negative" : "a whole number from 0 to \((UInt64(1) << UInt64(bits)) - 1)"
        return value(path, .number, allowed: allowed) { text throws(ValueProblem) in
            min(try NumberText.unsigned(text, bits: bits), largestCount)
        }
    }

    /// How many streams a client may have open; 0 stands for no limit, as in etcd.
    static func streams(_ path: ConfigurationPath<UInt64>) -> SettingTargetOf {
        value(path, .number, allowed: unsigned(path, bits: 32).allowed) { text throws(ValueProblem) in
            let count = try NumberText.unsigned(text, bits: 32)
            return count == 0 ? UInt64(UInt32.max) : count
        }
    }

    /// A text that a configuration file may hold as a number.
    static func textOrNumber(_ path: ConfigurationPath<String>) -> SettingTargetOf {
        var target = text(path)
        target.mayBeNumber = true
        return target
    }

    /// A number whose default depends on more than the table knows.
    static func optionalUnsigned(_ path: ConfigurationPath<UInt64?>) -> SettingTargetOf {
        value(path, .number, allowed: "a whole number, not negative", show: { $0.map { String($0) } ?? "" }) {
            text throws(ValueProblem) in min(try NumberText.unsigned(text), largestCount)
        }
    }

    static func signed(_ path: ConfigurationPath<Int64>) -> SettingTargetOf {
        var target = value(path, .number, allowed: "a whole number", parse: NumberText.signed)
        target.isSigned = true
        return target
    }

    static func duration(_ path: ConfigurationPath<Duration>) -> SettingTargetOf {
        value(path, .duration, allowed: "a duration with a unit, such as 300ms, 5s or 1h30m", show: { GoText.duration($0) }) {
            text throws(ValueProblem) in
            guard let duration = try? DurationText.parse(text) else { throw .syntax }
            return max(.zero - longestDuration, min(duration, longestDuration))
        }
    }

    /// One of a closed set of words.
    static func choice<Value: RawRepresentable & CaseIterable & Sendable>(
        _ path: ConfigurationPath<Value>
    ) -> SettingTargetOf where Value.RawValue == String {
        let words = Value.allCases.map { GoText.quoted($0.rawValue) }.joined(separator: ", ")
        return value(path, .text, allowed: "one of " + words, show: { $0.rawValue }) { text throws(ValueProblem) in
            guard let value = Value(rawValue: text) else { throw ValueProblem(reason: "invalid value") }
            return value
        }
    }

    /// One of a closed set of words, kept as text.
    static func words(_ path: ConfigurationPath<String>, _ words: [String]) -> SettingTargetOf {
        value(path, .text, allowed: "one of " + words.map { GoText.quoted($0) }.joined(separator: ", ")) {
            text throws(ValueProblem) in
            guard words.contains(text) else { throw ValueProblem(reason: "invalid value") }
            return text
        }
    }

    /// Any number of a closed set of words, separated by commas, kept as text.
    static func wordList(_ path: ConfigurationPath<String>, _ words: [String]) -> SettingTargetOf {
        value(path, .text, allowed: words.map { GoText.quoted($0) }.joined(separator: ", ")) { text throws(ValueProblem) in
            guard let wrong = splitCommas(text).first(where: { !words.contains($0) }) else { return text }
            throw ValueProblem(reason: "invalid value \(GoText.quoted(wrong))")
        }
    }

    /// URLs; an empty text keeps the default, as in etcd.
    static func urls(_ path: ConfigurationPath<[EndpointURL]>) -> SettingTargetOf {
        SettingTargetOf(
            syntax: .list, allowed: "comma-separated URLs such as http://HOST:PORT or unix://PATH",
            read: { $0[keyPath: path].map { $0.description }.joined(separator: ",") }
        ) { configuration, text throws(ValueProblem) in
            guard !text.isEmpty else { return }
            configuration[keyPath: path] = try EndpointURL.parseList(text)
        }
    }

    /// Words separated by commas, in the order given unless `refine` changes them.
    static func list(
        _ path: ConfigurationPath<[String]>, allowed: String = "comma-separated values",
        refine: @escaping @Sendable ([String]) throws(ValueProblem) -> [String] = { $0 }
    ) -> SettingTargetOf {
        value(path, .list, allowed: allowed, show: { $0.joined(separator: ",") }) { text throws(ValueProblem) in
            try refine(text.isEmpty ? [] : splitCommas(text))
        }
    }

    /// Words separated by commas; sorted, without repetitions.
    static func set(_ path: ConfigurationPath<[String]>) -> SettingTargetOf { list(path, refine: { sortedSet($0) }) }

    /// `*` or a list of URLs.
    static func origins(_ path: ConfigurationPath<[String]>) -> SettingTargetOf {
        list(path, allowed: "* or comma-separated URLs") { words throws(ValueProblem) in
            if words == ["*"] || words.isEmpty { return words }
            // etcd requires the port, which browsers leave out if it is the default.
            let complete: [String] = words.map { word in
                let withPort: String = word + (word.hasPrefix("https://") ? ":443" : ":80")
                return word.hasPrefix("http") && (try? EndpointURL.parse(withPort)) != nil ? withPort : word
            }
            return try EndpointURL.parseList(complete.joined(separator: ",")).map { $0.description }
        }
    }

    /// `true` raises the log level to debug.
    static var debugLevel: SettingTargetOf {
        SettingTargetOf(syntax: .truth, allowed: "true or false", read: { String($0.logging.level == "debug") }) {
            configuration, text throws(ValueProblem) in
            if try NumberText.truth(text) { configuration.logging.level = "debug" }
        }
    }

    /// Reads like a truth value and keeps nothing: flags that ask the program for something else than to run.
    static var request: SettingTargetOf { discarded(.truth, default: "false") }

    /// Takes anything and keeps nothing.
    static var nothing: SettingTargetOf {
        var target = SettingTargetOf(syntax: .truth, allowed: "anything", read: { _ in "" }) { _, _ throws(ValueProblem) in }
        target.keepsNothing = true
        return target
    }
}

extension SettingTargetOf where Root == MemberConfiguration {
    static var featureGates: SettingTargetOf {
        let names = (Feature.allCases.map { $0.rawValue } + ["AllAlpha", "AllBeta"]).joined(separator: ", ")
        return SettingTargetOf(
            syntax: .list, allowed: "NAME=true or NAME=false, separated by commas; names: " + names,
            read: { $0.featureGates.text }
        ) { configuration, text throws(ValueProblem) in
            try configuration.featureGates.parse(text)
        }
    }

    /// The older flag form of a feature gate.
    static func gate(_ feature: Feature) -> SettingTargetOf {
        var target = SettingTargetOf(
            syntax: .truth, allowed: "true or false", read: { String($0.featureGates.isEnabled(feature)) }
        ) {
            configuration, text throws(ValueProblem) in
            configuration.featureGates.set(feature, try NumberText.truth(text))
        }
        target.feature = feature
        return target
    }
}

/// Nobody counts or waits further than this. What is beyond would overflow where it is added to a size or to the time it is.
let largestCount = UInt64(1) << 62
let longestDuration = Duration.seconds(10 * 365 * 86_400)

func splitCommas(_ text: String) -> [String] {
    text.split(separator: ",", omittingEmptySubsequences: false).map { String($0) }
}

func sortedSet(_ texts: [String]) -> [String] {
    Array(Set(texts)).sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
}
