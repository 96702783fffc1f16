import NIOCore
import TLS
import Testing

@Suite struct ClientHelloPreviewTests {
    /// As OpenSSL writes it.
    private func hello(offering protocols: [String]) throws -> [UInt8] {
        let certificates = try TestCertificates()
        try certificates.issue("alice")
        var settings = certificates.clientSettings("alice")
        settings.applicationProtocols = protocols
        let handler = try TLSClientContext(settings).makeHandler(host: "localhost")
        return try TestEnd(handler, remote: SocketAddress(ipAddress: "127.0.0.1", port: 2_379)).output()
    }

    @Test(arguments: [
        (["h2"], true), (["grpc-exp", "h2"], true), (["h2", "http/1.1"], false), (["http/1.1"], false), ([], false),
        (["h2", ClientHelloPreview.commandMark], false),
    ])
    func onlyAWholeHelloRevealsItsClient(protocols: [String], isGRPC: Bool) throws {
        let bytes = try hello(offering: protocols)
        #expect(ClientHelloPreview(firstBytes: bytes[...]) == (isGRPC ? .grpc : .other))
        #expect(bytes.indices.allSatisfy { ClientHelloPreview(firstBytes: bytes[..<$0]) == .incomplete })
    }

    @Test func plainTextAndOverlongRecordsAreNotWaitedFor() {
        #expect(ClientHelloPreview(firstBytes: ArraySlice("G".utf8)) == .other)
        let overlong: [UInt8] = [22, 3, 1, 255, 255] + Array(repeating: 1, count: ClientHelloPreview.longestRecord - 5)
        #expect(ClientHelloPreview(firstBytes: overlong[...]) == .other)
    }

    @Test func aDamagedHelloWithinItsRecordIsClassifiedWithoutATrap() throws {
        let bytes = try hello(offering: ["h2"])
        for index in bytes.indices.dropFirst(5) {
            for value in [0, 255] as [UInt8] {
                var damaged = bytes
                damaged[index] = value
                #expect(ClientHelloPreview(firstBytes: damaged[...]) != .incomplete)
            }
        }
    }
}
