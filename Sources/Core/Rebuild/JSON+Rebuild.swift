import Bytes
import Records

extension JSON {
    /// The files and messages of a rebuild leave out what is nil.
    static func fields(_ fields: KeyValuePairs<String, JSON?>) -> JSON { presentFields(fields) }

    /// The IDs of attempts.
    var attempts: [String]? { list { $0.string.flatMap { Suspension.isName($0) ? $0 : nil } } }
}
