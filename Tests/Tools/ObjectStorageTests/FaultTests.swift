import Glibc
import HTTP
import Synchronization
import TLS
import Testing

@testable import ObjectStorage

/// Servers and networks that do not do what they should.
@Suite struct FaultTests {
    private func problem(_ work: () throws -> Void) -> ObjectStorageProblem? {
        do {
            try work()
            return nil
        } catch { return error as? ObjectStorageProblem }
    }

    /// Does to the first requests what `faults` says, and then what a good server does.
    private func withBucket(
        _ faults: [Reply], _ work: (ObjectBucket, StoreInMemory, LoopbackServer) throws -> Void
    ) throws {
        let (store, left) = (StoreInMemory(), Faults(faults))
        let server = try LoopbackServer { left.next() ?? store.answer($0) }
        defer { server.stop() }
        let bucket = try testBucket(server.port)
        defer { bucket.close() }
        try work(bucket, store, server)
    }

    @Test func whatPassesIsRepeated() throws {
        let slow = "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"
        let faults: [Reply] = [
            .close, .answer(503, text: slow), .answer(500), .answer(429), .half(200, [], [1, 2, 3, 4]), .answer(502),
        ]
        try withBucket(faults) { bucket, store, server in
            try bucket.write("a", [1, 2, 3])
            #expect(store.contents.withLock { $0.objects } == ["some/prefix/a": [1, 2, 3]])
            #expect(server.requests.count == faults.count + 1)
        }
    }

    @Test func whatTheSDKsTolerate() throws {
        func error(_ status: Int, _ code: String) -> Reply { .answer(status, text: "<Error><Code>\(code)</Code></Error>") }
        let faults = [error(400, "BadDigest"), error(400, "KMS.ThrottlingException"), error(200, "InternalError"), .answer(509)]
        try withBucket(faults) { bucket, store, _ in
            try bucket.write("a", [1])
            #expect(store.contents.withLock { $0.objects.count } == 1)
        }
        try withBucket([error(404, "NoSuchKey"), error(404, "NoSuchBucket")]) { bucket, _, _ in
            try bucket.remove("a")
            #expect(problem { try bucket.remove("a") }?.kind == .notFound)
        }
    }

    @Test func anErrorMayBeLongerThanTheLastPiece() throws {
        let (store, left) = (StoreInMemory(), Faults([.answer(503, text: "<Error><Code>SlowDown</Code></Error>")]))
        store.contents.withLock { $0.objects["some/prefix/a"] = [UInt8](repeating: 1, count: 8 << 20 + 1) }
        let server = try LoopbackServer { ($0.field("if-match") == nil ? nil : left.next()) ?? store.answer($0) }
        defer { server.stop() }
        let bucket = try testBucket(server.port)
        defer { bucket.close() }
        var size = 0
        try bucket.read("a") { size += $0.count }
        #expect(size == 8 << 20 + 1 && server.requests.count == 3)
    }

    @Test func requestsFollowTheBucketToItsRegion() throws {
        func moved(_ region: String) -> Reply { .answer(301, [HTTPField("x-amz-bucket-region", region)]) }
        try withBucket([moved("a/b"), moved("mars"), moved("venus")]) { bucket, _, server in
            for region in ["a/b", "venus"] {
                #expect(problem { try bucket.write("a", [1]) }?.description.hasSuffix("is in region \(region)") == true)
            }
            try bucket.write("a", [1])
            #expect(server.requests.map { $0.field("authorization")?.contains("/mars/s3/") } == [false, false, true, true])
        }
    }

    @Test func patienceEnds() throws {
        let slow = "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>"
        try withBucket([Reply](repeating: .answer(503, text: slow), count: 100)) { bucket, _, server in
            let found = problem { try bucket.remove("a") }
            #expect(found?.kind == .unavailable)
            #expect(found?.description == "s3://bucket/some/prefix/a: SlowDown: Please reduce your request rate.")
            #expect(server.requests.count == 11)
        }
    }

    @Test func refusalsAreNotRepeated() throws {
        let denied = "<Error><Code>AccessDenied</Code><Message>Access\n\u{1b}[2JDenied</Message></Error>"
        try withBucket([.answer(403, text: denied.replacing("\u{1b}", with: ""))]) { bucket, _, server in
            let found = problem { _ = try bucket.list() }
            #expect(found?.kind == .denied)
            #expect(found?.description == "s3://bucket: AccessDenied: Access [2JDenied")
            #expect(server.requests.count == 1)
        }
    }

    /// The same request succeeds on another connection.
    @Test func serversThatFallSilent() throws {
        let (store, left) = (StoreInMemory(), Faults([.silence, .silence]))
        let server = try LoopbackServer { left.next() ?? store.answer($0) }
        defer { server.stop() }
        let told = Mutex<[String]>([])
        let bucket = try testBucket(server.port) { settings in
            settings.waits.silence = .milliseconds(200)
            settings.stillTrying = { problem in told.withLock { $0.append(problem.description) } }
        }
        defer { bucket.close() }
        try bucket.write("a", [1])
        #expect(store.contents.withLock { $0.objects.count } == 1)
        let first = told.withLock { $0.first }
        #expect(first == "s3://bucket/some/prefix/a: the request timed out")
    }

    @Test func nobodyListens() throws {
        let server = try LoopbackServer { _ in .close }
        let port = server.port
        server.stop()
        let bucket = try testBucket(port)
        defer { bucket.close() }
        let found = problem { _ = try bucket.list() }
        #expect(found?.kind == .unavailable)
        #expect(found?.description.contains("connection refused") ?? false, "\(String(describing: found))")
    }

    /// A server whose clock is a day ahead takes signatures of its own day only.
    @Test func theServersClockCounts() throws {
        let store = StoreInMemory()
        let theirs = StorageTime(seconds: Int64(time(nil)) + 86_400)
        let date = HTTPField("date", Self.httpDate(theirs))
        let server = try LoopbackServer { request in
            guard request.field("x-amz-date")?.prefix(8) == theirs.stamp.prefix(8) else {
                return .answer(403, [date], text: "<Error><Code>RequestTimeTooSkewed</Code></Error>")
            }
            return store.answer(request)
        }
        defer { server.stop() }
        let bucket = try testBucket(server.port)
        defer { bucket.close() }
        try bucket.write("a", [])
        try bucket.write("b", [])
        #expect(server.requests.count == 3)
    }

    private static func httpDate(_ time: StorageTime) -> String {
        let stamp = Array(time.stamp)
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let month = Int(String(stamp[4..<6])).map { months[$0 - 1] } ?? ""
        let clock = [9, 11, 13].map { String(stamp[$0..<$0 + 2]) }.joined(separator: ":")
        return "Mon, \(String(stamp[6..<8])) \(month) \(String(stamp[..<4])) \(clock) GMT"
    }

    // MARK: Answers that are none

    @Test func listsThatDoNotEnd() throws {
        let page =
            "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>x</NextContinuationToken></ListBucketResult>"
        try withBucket([Reply](repeating: .answer(200, text: page), count: 5)) { bucket, _, server in
            #expect(problem { _ = try bucket.list() }?.description == "s3://bucket: the object listing does not end")
            #expect(server.requests.count == 2)
        }
    }

    @Test func answersThatAreTooLong() throws {
        try withBucket([.bytes(200, [], [UInt8](repeating: 0, count: 2 << 20))]) { bucket, _, _ in
            #expect(problem { try bucket.remove("a") }?.kind == .malformed)
        }
    }

    @Test func bytesThatNobodyAskedFor() throws {
        let range = HTTPField("content-range", "bytes 0-99/100")
        try withBucket([.bytes(206, [range], [1, 2, 3])]) { bucket, _, _ in
            #expect(problem { try bucket.read("a") { _ in } }?.kind == .malformed)
        }
    }

    // MARK: Transport security

    @Test func serversHaveToProveTheirName() throws {
        let directory = try TemporaryDirectory()
        defer { directory.remove() }
        let certificate = try SelfSignedCertificate(directory: directory.path, hosts: ["127.0.0.1"], years: 1)
        var settings = TLSServerSettings(certificateFile: certificate.certificateFile, keyFile: certificate.keyFile)
        settings.applicationProtocols = ["http/1.1"]
        let (context, store) = (try TLSServerContext(settings), StoreInMemory())
        let server = try LoopbackServer(security: { try $0.pipeline.syncOperations.addHandler(context.makeHandler()) }) {
            store.answer($0)
        }
        defer { server.stop() }
        let trusting = try testBucket(server.port, scheme: "https", ["AWS_CA_BUNDLE": certificate.certificateFile])
        defer { trusting.close() }
        try trusting.write("a", [1])
        let doubting = try testBucket(server.port, scheme: "https")
        defer { doubting.close() }
        let found = problem { try doubting.write("a", [2]) }
        #expect(found?.description.contains("certificate") ?? false, "\(String(describing: found))")
        #expect(store.contents.withLock { $0.objects["some/prefix/a"] } == [1])
    }
}

final class Faults: Sendable {
    private let left: Mutex<[Reply]>
    init(_ replies: [Reply]) { left = Mutex(replies) }
    func next() -> Reply? { left.withLock { $0.isEmpty ? nil : $0.removeFirst() } }
}

struct TemporaryDirectory {
    let path: String

    init() throws {
        var name = Array("\(getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp")/object-storage-XXXXXX".utf8CString)
        guard let made = mkdtemp(&name) else { throw ObjectStorageProblem(.file, "a directory for a test", "\(errno)") }
        path = String(cString: made)
    }

    /// With the files in it.
    func remove() {
        guard let stream = opendir(path) else { return }
        while let entry = readdir(stream) {
            let name = withUnsafePointer(to: &entry.pointee.d_name) {
                $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
            }
            unlink("\(path)/\(name)")
        }
        closedir(stream)
        rmdir(path)
    }
}
