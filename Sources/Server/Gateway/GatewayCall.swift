import Budget
import Bytes
import EtcdJSON
import GRPC
import HTTP
import NIOCore

/// Where the answer to a call of the gateway goes.
protocol GatewayOutput: AnyObject {
    var isWritable: Bool { get }
    /// The whole answer.
    func respond(_ status: GRPCStatus, _ fields: [HTTPField], _ body: UnsafeRawBufferPointer)
    /// The answer in parts; `isLine`: whoever waits for this one should see it at once.
    func write(_ part: UnsafeRawBufferPointer, isLine: Bool)
    func end()
    func abort()
}

/// One call: JSON in, the handler's messages out as JSON while they are written.
final class GatewayCall: CallCarrier {
    /// An answer up to so long is sent whole.
    private static let partBytes = 256 << 10
    /// A line of a stream goes out in one piece: clients such as etcd3gw take each HTTP chunk for a message.
    private static let lineBytes = 16 << 20
    /// A message in JSON is longer than its bytes: by a third, and by its names.
    private let longestInput: Int

    let connection: ConnectionInfo
    private let route: GatewayRoute
    private let output: any GatewayOutput
    private let dispatcher: GRPCDispatcher
    private let style: GatewayStyle
    private let values: GatewayMetadata
    private let timeout: UInt64?
    private var call: CarriedCall?
    private var input: [UInt8] = []
    private var boundary = JSONBoundary()
    private var text = ByteWriter(capacity: 1024)
    private var writer: JSONFieldWriter?
    private var hasWritten = false
    private var isOver = false
    /// The handler has been asked: refusals come from it.
    private var hasBegun = false
    /// What the client sends besides is passed over.
    private var inputIsOver = false
    private var buffers = Charge()

    init(
        _ route: GatewayRoute, _ output: any GatewayOutput, _ connection: ConnectionInfo, _ request: HTTPRequest,
        _ dispatcher: GRPCDispatcher, _ style: GatewayStyle
    ) {
        self.route = route
        self.output = output
        self.connection = connection
        self.dispatcher = dispatcher
        self.style = style
        values = GatewayMetadata(request)
        timeout = request.first("grpc-timeout").flatMap { text in
            Array(text.utf8).withUnsafeBytes { try? GRPCTimeout.nanoseconds($0) }
        }
        longestInput = dispatcher.configuration.maximumMessageBytes * 2
    }

    private func chargeBuffers() {
        buffers.set(isOver ? 0 : input.count + text.count + (writer?.bufferedBytes ?? 0), on: connection.account)
    }

    // MARK: From the client

    /// False if the call takes no more.
    private func keep(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard !isOver, !inputIsOver else { return false }
        guard input.count + bytes.count <= longestInput else {
            finish(GRPCStatus(.resourceExhausted, "grpc: received message larger than max"))
            return false
        }
        // The body of other requests has been admitted whole.
        if route.takesManyMessages, input.count + bytes.count > HTTP2Limits.smallBytes,
            !connection.account.admitsLarge(bytes.count)
        {
            connection.account.report(.refused, cause: "request bodies")
            finish(.overBudget)
            return false
        }
        input += bytes
        return true
    }

    func take(_ bytes: UnsafeRawBufferPointer) {
        guard keep(bytes) else { return }
        if boundary.isWorthParsing(after: bytes) { readMessages(isLast: false) }
        chargeBuffers()
    }

    /// The request's body, all at once.
    func take(whole body: UnsafeRawBufferPointer) {
        if keep(body) { endInput() }
    }

    func endInput() {
        guard !isOver else { return }
        readMessages(isLast: true)
        // No message at all stands for an empty one.
        if !isOver, call == nil { receive(UnsafeRawBufferPointer(start: nil, count: 0)) }
        call?.halfClose()
        dispatcher.readCompleted()
        chargeBuffers()
    }

    /// Hands on the messages that are there whole.
    private func readMessages(isLast: Bool) {
        while !isOver, !input.isEmpty, route.takesManyMessages || call == nil {
            var message = ByteWriter(capacity: input.count)
            var taken: Int?
            do throws(JSONError) {
                taken = try input.withBytes { (bytes) throws(JSONError) in
                    var reader = JSONReader(bytes, style.isFirstVersion ? .first : .second)
                    if reader.isAtEnd() { return nil }
                    try reader.message(route.request, into: &message)
                    return reader.position
                }
            } catch {
                // The rest of it may still come.
                if !isLast, error.reason == JSONScanner.unexpectedEnd { return }
                // Of a conversation that has begun it ends the client's part: clients that send "ping" as a text still hear of their watches.
                if route.takesManyMessages, let call {
                    (input, inputIsOver) = ([], true)
                    return call.halfClose()
                }
                return finish(GRPCStatus(.invalidArgument, error.reason))
            }
            guard let taken else {
                input = []
                return
            }
            // Copied where that is cheap, so that a few bytes do not keep the memory of a long message.
            if taken * 2 >= input.count { input = Array(input[taken...]) } else { input.removeFirst(taken) }
            message.withBytes { receive($0) }
        }
        dispatcher.readCompleted()
    }

    private func receive(_ message: UnsafeRawBufferPointer) {
        if call == nil {
            hasBegun = true
            let opened = dispatcher.openCall(of: route.procedure.rawValue, on: self, timeout: timeout)
            // It may have been refused before there was a call to close.
            guard !isOver else { return opened.close(hasClientLeft: false) }
            call = opened
        }
        call?.receive(message)
    }

    /// Not at once: a long message fills the connection and leaves it within one write, and the handler is in the middle of that.
    func drained() { connection.eventLoop.assumeIsolated().execute { [self] in if !isOver { call?.drained() } } }

    func clientLeft() {
        guard !isOver else { return }
        isOver = true
        chargeBuffers()
        call?.close(hasClientLeft: true)
        dispatcher.readCompleted()
    }

    // MARK: To the client

    func metadata(_ key: StaticString) -> UnsafeRawBufferPointer? { values.value(of: key) }
    var isWritable: Bool { output.isWritable }

    func beginMessage() {
        if route.isStream { text.append("{\"result\":") }
        writer = JSONFieldWriter(route.response)
        writer?.begin(into: &text)
    }

    func continueMessage(_ piece: UnsafeRawBufferPointer) {
        guard !isOver else { return }
        do throws(DecodeError) { try writer?.take(piece, into: &text) } catch { return breakOff() }
        if text.count >= (route.isStream ? Self.lineBytes : Self.partBytes) { write(isLine: false) }
        chargeBuffers()
    }

    func endMessage() {
        guard !isOver else { return }
        do throws(DecodeError) { try writer?.finish(into: &text) } catch { return breakOff() }
        writer = nil
        guard route.isStream else { return }
        text.append("}\n")
        write(isLine: true)
        chargeBuffers()
    }

    private func write(isLine: Bool) {
        hasWritten = true
        text.withBytes { output.write($0, isLine: isLine) }
        text.removeAll(keepingAtMost: isLine ? HTTP2Limits.smallBytes : Self.partBytes * 2)
    }

    private func breakOff() {
        output.abort()
        end()
    }

    func finish(_ status: GRPCStatus) {
        guard !isOver else { return }
        if writer != nil {
            output.abort()
        } else if status.code != .ok {
            refuse(status)
        } else if hasWritten {
            if text.count > 0 { write(isLine: false) }
            output.end()
        } else {
            text.withBytes { output.respond(status, Self.metadataFields, $0) }
        }
        end()
    }

    /// What gRPC's own header fields become.
    private static let metadataFields = [HTTPField("grpc-metadata-content-type", "application/grpc")]

    private func refuse(_ status: GRPCStatus) {
        guard !hasWritten else {
            style.line(status).withUnsafeBytes { output.write($0, isLine: true) }
            return output.end()
        }
        let fields = status.code == .unauthenticated ? [HTTPField("www-authenticate", status.message)] : []
        // Of a message that cannot be read a stream with one message is not told about by a line.
        (route.isStream && (hasBegun || route.takesManyMessages) ? style.line(status) : style.body(status)).withUnsafeBytes {
            output.respond(status, fields, $0)
        }
    }

    /// The handler may be in the middle of its last word.
    private func end() {
        isOver = true
        chargeBuffers()
        guard let call else { return }
        connection.eventLoop.assumeIsolated().execute { [dispatcher] in
            call.close(hasClientLeft: false)
            dispatcher.readCompleted()
        }
    }
}

/// The header fields of a request that are metadata of its call, in memory that stays where it is.
private final class GatewayMetadata {
    private let values: [(key: String, value: UnsafeMutableRawBufferPointer)]

    init(_ request: HTTPRequest) {
        let prefix = "grpc-metadata-"
        values = request.fields.compactMap { field in
            let key =
                field.name == "authorization" || field.name == "x-forwarded-for"
                ? field.name : field.name.hasPrefix(prefix) ? String(field.name.dropFirst(prefix.count)) : nil
            guard let key else { return nil }
            let value = UnsafeMutableRawBufferPointer.allocate(byteCount: field.value.utf8.count, alignment: 1)
            value.copyBytes(from: field.value.utf8)
            return (key, value)
        }
    }

    deinit { for (_, value) in values { value.deallocate() } }

    func value(of key: StaticString) -> UnsafeRawBufferPointer? {
        guard !values.isEmpty else { return nil }
        let name = key.description
        return values.first { $0.key == name }.map { UnsafeRawBufferPointer($0.value) }
    }
}

/// An answer over HTTP.
final class ExchangeOutput: GatewayOutput {
    private let exchange: HTTPExchange
    private let fields: [HTTPField]
    private var hasBegun = false

    init(_ exchange: HTTPExchange, _ fields: [HTTPField]) {
        self.exchange = exchange
        self.fields = [HTTPField("content-type", "application/json")] + fields
    }

    var isWritable: Bool { exchange.isWritable }

    func respond(_ status: GRPCStatus, _ fields: [HTTPField], _ body: UnsafeRawBufferPointer) {
        exchange.respond(status: GatewayStyle.httpStatus(of: status.code), fields: self.fields + fields, body: body)
    }

    func write(_ part: UnsafeRawBufferPointer, isLine: Bool) {
        if !hasBegun { exchange.begin(status: 200, fields: fields) }
        hasBegun = true
        exchange.write(part)
        if isLine { exchange.flush() }
    }

    func end() { exchange.end() }
    func abort() { exchange.abort() }
}
