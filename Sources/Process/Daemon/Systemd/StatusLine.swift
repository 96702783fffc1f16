/// The line that `systemctl status` shows of a service that runs.
public struct StatusLine: Equatable, Sendable {
    /// What somebody would want to know at once: role, health, alarms.
    public var state: String
    /// Figures that always move, such as rates; they alone are not worth a message each second.
    public var activity: String
    /// The service could serve if other hosts responded, and its start may end without them.
    public var awaitsOthers: Bool = false

    public init(state: String, activity: String = "") {
        self.state = state
        self.activity = activity
    }

    /// A long state is cut, because the activity ends with the verdict.
    public var text: String {
        activity.isEmpty
            ? state : state.prefix(max(0, NotifyMessage.Assignment.longestStatus - activity.count - 2)) + ", " + activity
    }
}
