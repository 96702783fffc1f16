import Bytes
import Testing

@Suite struct PercentEncodingTests {
    @Test func everyByteSurvivesInEitherCase() {
        let bytes = Array(UInt8.min...UInt8.max)
        let text = String(decoding: PercentEncoding.encode(bytes: bytes) { _ in false }, as: UTF8.self)
        for form in [text, text.lowercased()] {
            #expect(PercentEncoding.decode(bytes: ArraySlice(form.utf8), plusIsSpace: true).validBytes == bytes)
        }
        #expect(PercentEncoding.encode("aZ9-._~/ +ü") == "aZ9-._~%2F%20%2B%C3%BC")
    }

    @Test(arguments: [("a%", "%"), ("%4", "%4"), ("%+1%zz", "%+1"), ("%-0", "%-0"), ("%4g0", "%4g")])
    func anInvalidEscapeStaysAndIsReported(text: String, escape: String) {
        #expect(PercentEncoding.decode(bytes: ArraySlice(text.utf8)).firstInvalidEscape == Array(escape.utf8))
        #expect(PercentEncoding.decode(text) == nil)
        #expect((text + "%41").withoutPercentEscapes == text + "A")
    }

    @Test func formsAndPathsDifferInPlusSignsAndInvalidText() {
        #expect(PercentEncoding.decode("a+%2B", plusIsSpace: true) == "a +")
        #expect(PercentEncoding.decode("a+%2B") == "a++")
        #expect("a+%2B".withoutPercentEscapes == "a++")
        #expect(PercentEncoding.decode("%41%ff") == nil)
        #expect("%41%ff".withoutPercentEscapes == "%41%ff")
    }
}
