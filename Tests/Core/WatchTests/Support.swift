import EtcdAPI
import MVCC
import StoreTestKit
import Testing
import Watch

/// A peer: what it was sent, and whether it reads.
final class Peer: WatchOutput {
    var isWritable = true
    private(set) var responses: [WatchResponse] = []

    func send(_ encoded: UnsafeRawBufferPointer) {
        do { responses.append(try WatchResponse(decoding: encoded)) } catch { Issue.record("not a response: \(error)") }
    }

    /// Everything sent since the last call.
    func take() -> [WatchResponse] {
        defer { responses = [] }
        return responses
    }
}

/// A peer behind flow control: writable until it has been sent `credit` bytes.
final class FlowPeer: StreamingWatchOutput {
    var credit: Int
    var canReadAhead = false
    private(set) var receivedBytes = 0
    private(set) var abortReason: String?
    private var responses: [WatchResponse] = []
    private var partial: [UInt8] = []
    private var missing = 0

    init(credit: Int = .max) { self.credit = credit }

    var isWritable: Bool { credit > 0 }
    var isInMessage: Bool { missing > 0 }

    func send(_ encoded: UnsafeRawBufferPointer) {
        beginResponse(length: encoded.count)
        continueResponse(encoded)
    }

    func beginResponse(length: Int) {
        #expect(missing == 0 && abortReason == nil, "a message within another, or after the end")
        missing = length
    }

    func continueResponse(_ piece: UnsafeRawBufferPointer) {
        #expect(piece.count <= missing, "more than was announced")
        partial += piece
        missing -= piece.count
        credit -= piece.count
        receivedBytes += piece.count
        guard missing == 0 else { return }
        do { responses.append(try WatchResponse(decoding: partial)) } catch { Issue.record("not a response: \(error)") }
        partial = []
    }

    func abort(reason: String) { abortReason = reason }

    /// Every complete response since the last call.
    func take() -> [WatchResponse] {
        defer { responses = [] }
        return responses
    }
}

/// A hub over a store.
final class Bench {
    let data: TestStore
    let hub: WatchHub

    init(_ change: (inout WatchHub.Settings) -> Void = { _ in }) throws {
        data = try TestStore()
        var settings = WatchHub.Settings()
        change(&settings)
        hub = WatchHub(view: data.view, header: ResponseHeader(clusterId: 1, memberId: 2), settings: settings)
    }

    /// Lets the hub see what is new, and runs it until it has nothing to do.
    func deliver() throws {
        hub.advance(to: data.view, term: 3)
        while try hub.step() {}
    }

    func write(_ operations: TestStore.Operation...) throws {
        data.write(operations)
        try deliver()
    }

    func watch(_ stream: WatchStream, _ request: WatchCreateRequest) throws {
        hub.handle(WatchRequest(requestUnion: .createRequest(request)), on: stream)
        try deliver()
    }
}

extension WatchHub {
    func create(_ request: WatchCreateRequest, on stream: WatchStream) {
        handle(WatchRequest(requestUnion: .createRequest(request)), on: stream)
    }

    func cancel(id: Int64, on stream: WatchStream) {
        handle(WatchRequest(requestUnion: .cancelRequest(WatchCancelRequest(watchId: id))), on: stream)
    }
}

extension WatchCreateRequest {
    init(_ key: String, end: String = "", from revision: Int64 = 0) {
        self.init()
        self.key = Array(key.utf8)
        rangeEnd = Array(end.utf8)
        startRevision = revision
    }
}

extension WatchResponse {
    /// Keys and values, `-` for deletions.
    var summary: [String] {
        events.map { event in
            let key = String(decoding: event.kv!.key, as: UTF8.self)
            return event.type == .delete ? "-\(key)" : "\(key)=\(String(decoding: event.kv!.value, as: UTF8.self))"
        }
    }
}
