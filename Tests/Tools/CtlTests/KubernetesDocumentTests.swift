import Bytes
import Ctl
import Testing

@Suite struct KubernetesDocumentTests {
    private func field(_ number: Int, _ bytes: [UInt8]) -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        writer.required(number, bytes)
        return writer.array()
    }

    private func field(_ number: Int, text: String) -> [UInt8] { field(number, Array(text.utf8)) }

    private func yaml(_ object: [UInt8]) -> [String] {
        var lines: [String] = []
        let type: [UInt8] = field(1, field(1, text: "v1") + field(2, text: "Pod"))
        ObjectYAML.render(Array("k8s\0".utf8) + type + field(2, object)) { lines.append($0) }
        return lines
    }

    @Test func fieldsWithoutANameAreShownByNumber() {
        let metadata: [UInt8] = field(1, text: "web") + field(2, text: "") + [0x38, 2]
        let image: String = String(repeating: "z", count: 40)
        let minusOne: [UInt8] = [0x08] + [UInt8](repeating: 0xff, count: 9) + [1]
        let parts: [[UInt8]] = [
            minusOne, field(2, field(1, text: image)), field(3, text: "hi"), field(3, text: "a\n\u{1b}"), field(4, [0xff, 0]),
            [0x2d, 1, 1, 0, 0],
        ]
        let expected: String = """
            apiVersion: v1
            kind: Pod
            metadata:
              name: web
              "7": 2
            "2":
              "1": -1
              "2":
                "1": \(image)
              "3":
                - hi
                - "a\\n\\u001b"
              "4":
                base64: "/wA="
              "5": 257
            """
        #expect(yaml(field(1, metadata) + field(2, parts.flatMap(\.self))).joined(separator: "\n") == expected)
    }

    @Test func depthAndFieldsAreLimited() {
        let deep: [UInt8] = (0..<2_000).reduce([0x08, 1]) { inner, _ in field(2, inner) }
        #expect(yaml(deep).count < 40)
        let wide: [UInt8] = (0..<100_001).flatMap { _ -> [UInt8] in [0x08, 1] }
        #expect(yaml(field(2, wide)).count == 4)
    }
}
