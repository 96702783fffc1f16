import Bytes
import EtcdAPI
import Host
import Testing

@testable import EtcdJSON

@Suite struct TranslationTests {
    private static let style = GatewayDialect.second

    private static func bytes(_ text: String, _ shape: MessageShape, _ style: GatewayDialect = style) throws(JSONError)
        -> [UInt8]
    {
        var writer = ByteWriter()
        try Array(text.utf8).withBytes { (bytes) throws(JSONError) in
            var reader = JSONReader(bytes, style)
            try reader.message(shape, into: &writer)
        }
        return writer.array()
    }

    private static func json(_ message: [UInt8], _ shape: MessageShape) throws -> String {
        var writer = ByteWriter()
        try message.withBytes { (bytes) throws(DecodeError) in try JSONFieldWriter.write(bytes, shape, into: &writer) }
        return String(decoding: writer.array(), as: UTF8.self)
    }

    private static func error(_ text: String, _ shape: MessageShape, _ style: GatewayDialect = style) -> String? {
        do throws(JSONError) {
            _ = try bytes(text, shape, style)
            return nil
        } catch { return error.reason }
    }

    /// What etcd's documents show, and what clients write besides.
    @Test func requestsAreReadInAllTheirForms() throws {
        let range = MessageShape(RangeRequest.schema)
        let expected = RangeRequest(
            key: [0xfb, 0xff], rangeEnd: [0], limit: 5, sortOrder: .descend, sortTarget: .version, keysOnly: true)
        for text in [
            #"{"key":"+/8=","range_end":"AA==","limit":"5","sort_order":"DESCEND","sort_target":"VERSION","keys_only":true}"#,
            #" { "key" : "-_8" , "rangeEnd":"AA", "limit":5, "sortOrder":2,"sortTarget":1 , "keysOnly":true,"unknown":[{"a":1},"b"]} "#,
            #"{"key":"\u002b/8=","range_end":"AA==","limit":5e0,"sort_order":2,"sort_target":"VERSION","keys_only":true,"revision":null}"#,
        ] { #expect(try RangeRequest(decoding: Self.bytes(text, range)) == expected, "\(text)") }
        let transaction = MessageShape(TxnRequest.schema)
        let text =
            #"{"compare":[{"target":"CREATE","key":"YQ==","createRevision":"0"}],"success":[{"requestPut":{"key":"YQ=="}}]}"#
        let compare = Compare(target: .create, key: [0x61], targetUnion: .createRevision(0))
        let put = RequestOp(request: .requestPut(PutRequest(key: [0x61])))
        #expect(try TxnRequest(decoding: Self.bytes(text, transaction)) == TxnRequest(compare: [compare], success: [put]))
    }

    /// As etcd 3.5.1 reads them.
    @Test func bytesMayHaveLinesOrBeNumbers() throws {
        let (range, style) = (MessageShape(RangeRequest.schema), GatewayDialect.first)
        for text in [#"{"key":"YW\r\nI=\n"}"#, #"{"key":[97, 98]}"#] {
            #expect(try RangeRequest(decoding: Self.bytes(text, range, style)).key == [97, 98], "\(text)")
        }
        #expect(try Self.bytes("null", range, style).isEmpty)
        #expect(Self.error(#"{"key":[256]}"#, range, style) == "proto: (line 1:9): invalid value for bytes field key: 256")
    }

    @Test func nestedTransactionsTakeNoShapesOfTheirOwn() {
        let transaction = MessageShape(TxnRequest.schema)
        for branch in [2, 3] { #expect(transaction.field(branch)?.shape?.field(4)?.shape === transaction) }
    }

    /// The words are Go's, as recorded from etcd.
    @Test func whatIsWrongIsNamed() {
        let range = MessageShape(RangeRequest.schema)
        #expect(Self.error("nonsense", range) == "invalid character 'o' in literal null (expecting 'u')")
        #expect(Self.error(#"{"key":"?"}"#, range) == #"proto: (line 1:8): invalid value for bytes field key: "?""#)
        #expect(Self.error(#"{"key":"?"}"#, range, GatewayDialect.first) == "illegal base64 data at input byte 0")
        #expect(Self.error(#"{"limit":"x"}"#, range) == #"proto: (line 1:10): invalid value for int64 field limit: "x""#)
        #expect(Self.error(#"{"key":"YQ=="#, range) == "unexpected EOF")
        #expect(Self.error(#"{"key" "YQ=="}"#, range) == "invalid character '\"' after object key")
        #expect(Self.error("{\n  \"keys_only\": 1}", range) == "proto: (line 2:16): invalid value for bool field keys_only: 1")
        #expect(Self.error("[]", range) == "proto: (line 1:1): unexpected token []")
    }

    @Test func answersAreWrittenAsEtcdWritesThem() throws {
        let header = ResponseHeader(clusterId: 1 << 63, memberId: 2, revision: 3, raftTerm: 4)
        let value = KeyValue(key: [0x61], createRevision: 2, modRevision: 3, version: 1, value: [0x62, 0xff], lease: -1)
        let range = RangeResponse(header: header, kvs: [value, KeyValue(key: [0x63])], more: true, count: 7)
        let head = #""header":{"cluster_id":"9223372036854775808","member_id":"2","revision":"3","raft_term":"4"}"#
        let first = #"{"key":"YQ==","create_revision":"2","mod_revision":"3","version":"1","value":"Yv8=","lease":"-1"}"#
        let text = "{" + head + #","kvs":["# + first + #",{"key":"Yw=="}],"more":true,"count":"7"}"#
        #expect(try Self.json(range.encoded(), MessageShape(RangeResponse.schema)) == text)
        let alarms = AlarmResponse(alarms: [
            AlarmMember(memberID: 1, alarm: .corrupt), AlarmMember(memberID: 2, alarm: .unrecognized(9)),
        ])
        #expect(
            try Self.json(alarms.encoded(), MessageShape(AlarmResponse.schema))
                == #"{"alarms":[{"memberID":"1","alarm":"CORRUPT"},{"memberID":"2","alarm":9}]}"#)
        #expect(try Self.json([], MessageShape(DefragmentResponse.schema)) == "{}")
    }

    /// A long answer comes from its handler in pieces that end anywhere.
    @Test func piecesMakeTheSameText() throws {
        let shape = MessageShape(RangeResponse.schema)
        let values = (0..<20).map {
            KeyValue(key: [UInt8($0)], modRevision: Int64($0), value: [UInt8](repeating: 7, count: $0 * 9))
        }
        let message = RangeResponse(header: ResponseHeader(revision: 1), kvs: values, count: 20).encoded()
        let whole = try Self.json(message, shape)
        var random = SeededRandom(seed: 5)
        for _ in 0..<50 {
            var output = ByteWriter()
            var writer = JSONFieldWriter(shape)
            writer.begin(into: &output)
            var rest = message[...]
            while !rest.isEmpty {
                let piece = Array(rest.prefix(Int(random.next() % 40)))
                rest = rest.dropFirst(piece.count)
                try piece.withBytes { (bytes) throws(DecodeError) in try writer.take(bytes, into: &output) }
            }
            try writer.finish(into: &output)
            #expect(String(decoding: output.array(), as: UTF8.self) == whole)
        }
    }

    /// Whatever somebody sends is a message or has a reason.
    @Test func brokenTextsEndNothing() {
        let shape = MessageShape(TxnRequest.schema)
        let text = Array(
            #"{"compare":[{"target":1,"key":"YQ==","version":"-5"}],"success":[{"requestTxn":{"failure":[{"requestRange":{"key":"\ud83d"}}]}}]}"#
                .utf8)
        var random = SeededRandom(seed: 11)
        for _ in 0..<20_000 {
            var broken = text
            for _ in 0...(random.next() % 3) {
                let place = Int(random.next() % UInt64(broken.count))
                switch random.next() % 4 {
                case 0: broken[place] = UInt8(truncatingIfNeeded: random.next())
                case 1: broken.remove(at: place)
                case 2: broken.insert(contentsOf: broken.prefix(place), at: place)
                default: broken.removeLast(broken.count - place)
                }
                if broken.isEmpty { broken = [0x7b] }
            }
            _ = Self.error(String(decoding: broken, as: UTF8.self), shape)
        }
        #expect(Self.error(String(repeating: "[", count: 1 << 20), shape) != nil)
        let deep = String(repeating: #"{"success":[{"requestTxn":"#, count: 5000)
        #expect(Self.error(deep, shape) == "exceeded max depth")
    }

    @Test func everyCallOfTheGatewayHasItsMessages() {
        let routes = GatewayRoute.all()
        let served = Set(routes.values.map(\.procedure))
        let others = Procedure.allCases.filter { !served.contains($0) }
        #expect(
            others == [.kvRangeStream, .healthCheck, .healthList, .healthWatch, .activity, .heartbeats, .clusterMemberReplace],
            "etcd's description has no path for these")
    }
}
