import Bytes
import HTTP
import NIOCore

// Bytes in: frames are read where they lie.
extension LoadWire {
    func receive(_ bytes: UnsafeRawBufferPointer, now: UInt64) {
        self.now = now
        guard !kept.isEmpty else { return kept += bytes[take(bytes)...] }
        // The beginning of a frame, and so no more than 16 KiB.
        let all = kept + bytes
        kept = []
        all.withUnsafeBytes { kept += $0[take($0)...] }
    }

    /// Reads as many frames as there are; of DATA what there is. Returns how many bytes that was.
    private func take(_ bytes: UnsafeRawBufferPointer) -> Int {
        var at = 0
        while at < bytes.count, failure == nil {
            if let data = openData {
                let count = min(data.left, bytes.count - at)
                took(UnsafeRawBufferPointer(rebasing: bytes[at..<(at + count)]), of: data)
                at += count
                continue
            }
            guard let header = FrameHeader(bytes, at: at) else { break }
            let (length, number) = (header.length, header.stream)
            guard length <= FrameHeader.longestPayload else {
                // A TLS port rejects plaintext with a response in HTTP/1.
                failure =
                    bytes[at...].starts(with: "HTTP/1".utf8)
                    ? "the server responded in HTTP/1; if it uses TLS, pass an https endpoint and --cacert"
                    : "oversized frame of \(length) bytes"
                break
            }
            if header.kind == .data, !header.has(FrameFlag.padded) {
                at += 9
                let (call, ends) = (charge(number, length), header.has(FrameFlag.endStream))
                if !ends, bytes.count - at >= length {
                    // Nearly always: trailers follow.
                    if let call { took(UnsafeRawBufferPointer(rebasing: bytes[at..<(at + length)]), by: call) }
                    at += length
                } else {
                    openData = (number, length, ends)
                    if length == 0 { dataEnded() }
                }
                continue
            }
            guard bytes.count - at >= 9 + length else { break }
            at += 9
            took(header, UnsafeRawBufferPointer(rebasing: bytes[at..<(at + length)]))
            at += length
        }
        return failure == nil ? at : bytes.count
    }

    // MARK: DATA

    /// The whole frame counts for the windows, and is given back when much has come together.
    private func charge(_ number: Int32, _ count: Int) -> LoadCall? {
        received += count
        if received >= Self.creditStep {
            credit(0, received)
            received = 0
        }
        guard let call = call(number) else { return nil }
        call.stream.received += count
        if call.stream.received >= Self.creditStep {
            credit(number, call.stream.received)
            call.stream.received = 0
        }
        return call
    }

    private func took(_ bytes: UnsafeRawBufferPointer, by call: LoadCall) {
        guard case .enough = call.took(bytes, at: now) else { return }
        close(call, tells: true)
        call.finished(nil, at: now, isBrokenOff: true)
    }

    private func took(_ bytes: UnsafeRawBufferPointer, of data: (number: Int32, left: Int, ends: Bool)) {
        openData?.left = data.left - bytes.count
        if let call = call(data.number) { took(bytes, by: call) }
        if data.left == bytes.count { dataEnded() }
    }

    private func dataEnded() {
        let data = openData
        openData = nil
        if let data, data.ends, let call = call(data.number) { end(call, "response without a gRPC status") }
    }

    // MARK: Other frames

    private func took(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) {
        guard let kind = header.kind else { return }
        let (flags, number) = (header.flags, header.stream)
        if openBlock != nil, kind != .continuation { return failure = "interrupted header block" }
        switch kind {
        case .data, .headers:
            guard let content = header.content(of: payload) else { return failure = "invalid padding" }
            let ends = flags & FrameFlag.endStream != 0
            if kind == .headers { return took(block: content, flags, number, ends) }
            _ = charge(number, payload.count)
            openData = (number, content.count, ends)
            if let data = openData, data.left > 0 { took(content, of: data) } else { dataEnded() }
        case .continuation:
            guard let block = openBlock, block.number == number, block.bytes.count < 1 << 20 else {
                return failure = "interrupted or unterminated header block"
            }
            openBlock = nil
            (block.bytes + payload).withUnsafeBytes { took(block: $0, flags, number, block.ends) }
        case .settings:
            if flags & FrameFlag.acknowledgement == 0 { took(settings: payload) }
        case .ping:
            guard flags & FrameFlag.acknowledgement == 0 else { return }
            frame(.ping, FrameFlag.acknowledgement, 0, length: payload.count)
            output.writeBytes(payload)
        case .reset:
            guard let call = call(number) else { return }
            end(call, "the member reset the stream (HTTP/2 error \(Self.integer(payload, 0) ?? 0))")
        case .goAway:
            isDraining = true
            let last = Self.integer(payload, 0) ?? 0
            for call in calls { if let call, call.stream.number > last { end(call, "the member accepts no more requests") } }
        case .window:
            let count = Int((Self.integer(payload, 0) ?? 0) & 0x7fff_ffff)
            if number == 0 { window += count } else { call(number)?.stream.window += count }
            sendBlocked()
        case .push: failure = "unexpected server push"
        case .priority: break
        }
    }

    private static func integer(_ payload: UnsafeRawBufferPointer, _ at: Int) -> UInt32? {
        payload.count >= at + 4 ? UInt32(bigEndian: payload.loadUnaligned(fromByteOffset: at, as: UInt32.self)) : nil
    }

    private func took(block: UnsafeRawBufferPointer, _ flags: UInt8, _ number: Int32, _ ends: Bool) {
        guard flags & FrameFlag.endHeaders != 0 else { return openBlock = (number, ends, Array(block)) }
        guard let meaning = answers.read(block) else { return failure = "malformed header fields" }
        guard let call = call(number) else { return }
        switch meaning {
        case .ok where ends: end(call, nil)
        case .refused(let text):
            close(call, tells: !ends)
            call.finished(text, at: now)
        case .beginning where ends: end(call, "response without a gRPC status")
        case .ok, .beginning, .interim: break
        }
    }

    private func took(settings payload: UnsafeRawBufferPointer) {
        var table = RequestHeads.usualTable
        for at in stride(from: 0, to: payload.count - 5, by: 6) {
            let value = Int(Self.integer(payload, at + 2) ?? 0)
            switch UInt16(bigEndian: payload.loadUnaligned(fromByteOffset: at, as: UInt16.self)) {
            case 1: table = value
            case 3: mostCalls = value
            case 4 where value < 1 << 31:
                for call in calls { call?.stream.window += value - firstWindow }
                firstWindow = value
            default: break
            }
        }
        if heads == nil {
            tableIsKnown(table)
        } else if table < RequestHeads.usualTable {
            failure = "the HPACK table size was reduced"
        }
        isUp = true
        frame(.settings, FrameFlag.acknowledgement, 0, length: 0)
        sendBlocked()
    }
}
