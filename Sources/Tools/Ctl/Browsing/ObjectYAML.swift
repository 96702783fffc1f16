import Bytes
import ClusterAccess
import EtcdAPI

/// Shows values as YAML: JSON, Kubernetes' protobuf objects, text and binary data.
public struct ObjectYAML {
    private let emit: (String) -> Void
    /// Those still to be shown, as they are written: parsed, long ones are rounded.
    private var numbers: ArraySlice<String>

    static func show(_ pair: KeyValue, _ output: TextOutput) {
        output.line("---")
        output.line("# " + comment(pair.key))
        render(pair.value) { output.line($0) }
    }

    /// Calls `emit` with each line.
    public static func render(_ value: [UInt8], _ emit: @escaping (String) -> Void) {
        var document = ObjectYAML(emit: emit, numbers: [])
        if let json = try? JSON(parsing: value) {
            document.numbers = writtenNumbers(value)[...]
            document.lines(json, indent: 0)
        } else if let object = KubernetesObject(value) {
            document.lines(object.document, indent: 0)
        } else if let text = String(validating: value, as: UTF8.self) {
            emit(JSON.string(text).text())
        } else {
            emit("!!binary " + GoJSON.base64(value))
        }
    }

    /// Quoted where the key would end the comment, or is no text.
    private static func comment(_ key: [UInt8]) -> String {
        guard let text = String(validating: key, as: UTF8.self), !text.contains(where: \.isNewline),
            key.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
        else { return GoText.quoted(key) }
        return text
    }

    /// The numbers of valid JSON, in their order.
    private static func writtenNumbers(_ json: [UInt8]) -> [String] {
        var numbers: [String] = []
        var (rest, isInString) = (json[...], false)
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "\"") {
                isInString.toggle()
            } else if byte == UInt8(ascii: "\\") {
                rest = rest.dropFirst()
            } else if !isInString, "-0123456789".utf8.contains(byte) {
                let tail = rest.prefix { "+-.eE0123456789".utf8.contains($0) }
                numbers.append(String(decoding: [byte] + tail, as: UTF8.self))
                rest = rest.dropFirst(tail.count)
            }
        }
        return numbers
    }

    private mutating func lines(_ json: JSON, indent: Int, first: String? = nil) {
        let blanks = String(repeating: " ", count: indent)
        var start = first ?? blanks
        switch json {
        case .object(let fields) where !fields.isEmpty:
            for field in fields {
                let name = start + scalar(.string(field.name)) + ":"
                if isNested(field.value) {
                    emit(name)
                    lines(field.value, indent: indent + 2)
                } else {
                    emit(name + " " + scalar(field.value))
                }
                start = blanks
            }
        case .array(let elements) where !elements.isEmpty:
            for element in elements {
                let dash = start + "- "
                if isNested(element) {
                    lines(element, indent: indent + 2, first: dash)
                } else {
                    emit(dash + scalar(element))
                }
                start = blanks
            }
        default: emit(start + scalar(json))
        }
    }

    private func isNested(_ json: JSON) -> Bool {
        switch json {
        case .object(let fields): !fields.isEmpty
        case .array(let elements): !elements.isEmpty
        default: false
        }
    }

    /// Quoted as in JSON where YAML could take it for something else.
    private mutating func scalar(_ json: JSON) -> String {
        if json.number != nil, let written = numbers.popFirst() { return written }
        guard case .string(let text) = json else { return json.text() }
        let isPlain =
            text.first?.isLetter == true && text.last != " "
            && text.utf8.allSatisfy {
                ($0 >= 0x30 && $0 < 0x3a) || ($0 | 0x20 >= 0x61 && $0 | 0x20 < 0x7b) || $0 >= 0x80 || "-_./".utf8.contains($0)
            }
        let words = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"]
        return isPlain && !words.contains(text.lowercased()) ? text : json.text()
    }
}
