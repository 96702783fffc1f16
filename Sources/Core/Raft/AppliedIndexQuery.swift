/// The context of a heartbeat that requests the follower's applied index, and that of the response. etcd and release 0.7.0 return the
/// request unchanged. Neither has the length of a read round's context.
public enum AppliedIndexQuery {
    static let request: [UInt8] = [0x61]

    static func response(applied: LogIndex) -> [UInt8] { request + ReadQueue.context(of: applied) }

    /// nil unless the message is such a response.
    public static func appliedIndex(in message: Message) -> LogIndex? {
        guard message.kind == .heartbeatResponse, message.context.starts(with: request) else { return nil }
        return message.context.count == request.count + 8 ? ReadQueue.round(of: Array(message.context.suffix(8))) : nil
    }
}
