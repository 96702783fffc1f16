import Bytes
import CYAML
import CommandLine

/// A YAML document as far as configuration files need it, with lines for error messages. Scalars are strings of `ArgumentBytes`.
public indirect enum YAMLNode {
    case scalar(text: String, isPlain: Bool, line: Int)
    case sequence([YAMLNode], line: Int)
    case mapping([Entry], line: Int)

    public typealias Entry = (key: String, keyLine: Int, value: YAMLNode)

    var line: Int {
        switch self {
        case .scalar(_, _, let line), .sequence(_, let line), .mapping(_, let line): return line
        }
    }

    /// Written as nothing, `~` or `null`.
    public var isNull: Bool {
        guard case .scalar(let text, let isPlain, _) = self else { return false }
        return isPlain && ["", "~", "null", "Null", "NULL"].contains(text)
    }
}

/// Why a file is not YAML, or not YAML that can be a configuration.
struct YAMLProblem: Error {
    /// Counted from 1.
    let line: Int
    let reason: String
}

extension YAMLNode {
    /// Reads the first document, or nil when there is none.
    static func parse(_ file: [UInt8]) throws(YAMLProblem) -> YAMLNode? {
        let text: [UInt8]
        do throws(TextLines.Problem) { text = try TextLines.utf8(file) } catch {
            throw YAMLProblem(line: error.line, reason: error.reason)
        }
        // In a place of its own: libyaml keeps the parser's address in the parser.
        let parser = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
        defer { parser.deallocate() }
        parser.initialize(to: yaml_parser_t())
        guard yaml_parser_initialize(parser) == 1 else { throw YAMLProblem(line: 1, reason: "out of memory") }
        defer { yaml_parser_delete(parser) }
        let result: Result<YAMLNode?, YAMLProblem> = text.withUnsafeBufferPointer { input in
            // libyaml keeps the pointer until the document is read, which is inside this closure.
            yaml_parser_set_input_string(parser, input.baseAddress, input.count)
            var composer = YAMLComposer(YAMLEvents(parser, text))
            return Result { () throws(YAMLProblem) in try composer.document() }
        }
        return try result.get()
    }
}

/// What libyaml finds, one after the other.
struct YAMLEvents {
    enum Event {
        case alias(String)
        case scalar(text: String, isPlain: Bool, anchor: String?)
        case sequence(anchor: String?)
        case mapping(anchor: String?)
        /// Of a sequence, a mapping, a document or the stream.
        case end
        /// Of a document or the stream.
        case start
    }

    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let text: [UInt8]

    /// - Parameter text: what the parser reads; it has to live as long as this value.
    init(_ parser: UnsafeMutablePointer<yaml_parser_t>, _ text: [UInt8]) {
        self.parser = parser
        self.text = text
    }

    /// After the end of the stream there are only ends.
    func next() throws(YAMLProblem) -> (event: Event, line: Int) {
        var found = yaml_event_t()
        guard yaml_parser_parse(parser, &found) == 1 else { throw problem() }
        defer { yaml_event_delete(&found) }
        let line = Int(found.start_mark.line) + 1
        switch found.type {
        case YAML_ALIAS_EVENT: return (.alias(Self.name(found.data.alias.anchor) ?? ""), line)
        case YAML_SCALAR_EVENT:
            let scalar = found.data.scalar
            var bytes = Array(UnsafeBufferPointer(start: scalar.value, count: scalar.length))
            let isBinary = Self.name(scalar.tag) == "tag:yaml.org,2002:binary"
            if isBinary {
                guard let decoded = Base64.decodePadded(bytes.filter { !$0.isBlank }) else {
                    throw YAMLProblem(line: line, reason: "!!binary value is not base64")
                }
                bytes = decoded
            }
            let isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE && !isBinary
            return (.scalar(text: ArgumentBytes.text(bytes), isPlain: isPlain, anchor: Self.name(scalar.anchor)), line)
        case YAML_SEQUENCE_START_EVENT: return (.sequence(anchor: Self.name(found.data.sequence_start.anchor)), line)
        case YAML_MAPPING_START_EVENT: return (.mapping(anchor: Self.name(found.data.mapping_start.anchor)), line)
        case YAML_STREAM_START_EVENT, YAML_DOCUMENT_START_EVENT: return (.start, line)
        default: return (.end, line)
        }
    }

    private static func name(_ anchor: UnsafeMutablePointer<yaml_char_t>?) -> String? {
        anchor.map { String(cString: UnsafePointer($0)) }
    }

    private func problem() -> YAMLProblem {
        let reason = parser.pointee.problem.map { String(cString: $0) } ?? "unreadable"
        var line = Int(parser.pointee.problem_mark.line) + 1
        // Problems with single characters carry no mark, only their place in the text.
        if parser.pointee.error == YAML_READER_ERROR {
            line = text.prefix(Int(clamping: parser.pointee.problem_offset)).count { $0 == UInt8(ascii: "\n") } + 1
        }
        // libyaml calls it a character that cannot start any token.
        let lines = TextLines.split(text)
        if lines.indices.contains(line - 1), lines[line - 1].first(where: { $0 != UInt8(ascii: " ") }) == UInt8(ascii: "\t") {
            return YAMLProblem(line: line, reason: "\(reason) (the line is indented with a tab; YAML allows only spaces)")
        }
        // The next line is where libyaml notices that a key had no colon and blank.
        let around = lines[max(0, min(line - 2, lines.count))..<min(line, lines.count)]
        if around.contains(where: { String(decoding: $0, as: UTF8.self).unicodeScalars.contains("\u{A0}") }) {
            return YAMLProblem(
                line: line,
                reason: "\(reason) (a no-break space near this line, perhaps pasted from a web page, is not YAML whitespace)")
        }
        return YAMLProblem(line: line, reason: reason)
    }
}
