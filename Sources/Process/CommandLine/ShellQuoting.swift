import Bytes
import Telemetry

extension String {
    /// For a command that the operator copies into a shell. Bytes that a terminal cannot show need `$'...'`, which dash lacks.
    public var shellQuoted: String {
        func isPlain(_ byte: UInt8) -> Bool {
            let character = Character(Unicode.Scalar(byte))
            return character.isASCII && (character.isLetter || character.isNumber || "/._-".utf8.contains(byte))
        }
        let bytes: [UInt8] = argumentBytes
        if bytes.allSatisfy(isPlain) { return self }
        guard bytes.elementsEqual(onOneLine.utf8) else {
            return "$'" + bytes.map { isPlain($0) ? String(Unicode.Scalar($0)) : "\\x" + GoText.hexadecimal($0) }.joined() + "'"
        }
        return "'" + unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
}
