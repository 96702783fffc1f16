import Bytes
import Raft

extension ConfState {
    /// As the `meta` bucket holds it: Go's JSON of raftpb.ConfState, empty lists left out.
    public var metaJSON: [UInt8] {
        func list(_ name: String, _ ids: [MemberID]) -> [JSON.Field] {
            ids.isEmpty ? [] : [JSON.Field(name, .array(ids.map(JSON.integer)))]
        }
        let fields =
            list("voters", voters) + list("learners", learners) + list("voters_outgoing", votersOutgoing)
            + list("learners_next", learnersNext) + [JSON.Field("auto_leave", .bool(autoLeave))]
        return JSON.object(fields).bytes()
    }
}
