/// Each part is one read of a server's connection.
struct HTTP1Target: FuzzTarget {
    func seeds() throws -> [[UInt8]] {
        let chunks = "3;a=b\r\nabc\r\n0\r\nnote: end\r\n\r\n"
        let requests = [
            Self.request("GET /a%20b?c=d HTTP/1.1"), Self.request("HEAD http://host/a HTTP/1.0", "connection: keep-alive"),
            Self.request("POST /a HTTP/1.1", "content-length: 3", "expect: 100-continue") + "abc",
            Self.request("POST /a HTTP/1.1", "transfer-encoding: chunked") + chunks,
            Self.request("POST /stream HTTP/1.1", "transfer-encoding: chunked") + chunks,
            Self.request("GET /a HTTP/1.1", "connection: upgrade", "upgrade: websocket"),
        ]
        return (requests + [requests.joined()]).map { text in
            InputPart.join(Array(text.utf8).chunks(of: 60).map { InputPart(tag: 0, bytes: $0) })
        }
    }

    func run(_ input: [UInt8]) throws { try EchoServer().receive(InputPart.split(input)) }

    private static func request(_ lines: String...) -> String { (lines + ["host: host", "", ""]).joined(separator: "\r\n") }
}
