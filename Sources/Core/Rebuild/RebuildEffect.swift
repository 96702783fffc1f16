import Records

/// What a ``RebuildProcedure`` needs done. Each is answered with ``RebuildEvent/done`` unless it names another event.
public enum RebuildEffect {
    /// ``RebuildEvent/surveyed(_:)``
    case survey
    /// Choose the recovery point, or take that of an interrupted run. ``RebuildEvent/selected(point:)``
    case select(earlier: String?)
    /// A dry run ends here.
    case confirm(RebuildProposal)
    /// Fill ``RebuildFiles/staged``.
    case build(RebuildPlan, founder: MemberRecord)
    /// The responses are not needed: the next survey shows the result.
    case suspend([(member: MemberRecord, request: SuspendRequest)])
    /// A member that was running restarts by itself, and does not respond meanwhile. ``RebuildEvent/started(_:)``
    case startMember(wasRunning: Bool)
    /// ``RebuildEvent/running(_:)``
    case queryOwn
    /// ``RebuildEvent/responses(_:)``
    case query([MemberRecord])
    case addLearner(MemberRecord)
    /// A step is complete. ``RebuildEvent/proceed``
    case progress(String)
    /// For a moment, with the reason if it is worth showing. ``RebuildEvent/proceed``
    case wait(String?)
    /// The operator must have this before the answer.
    case report(RebuildOutcome)
    case exit
    case fail(String)
}

public enum RebuildEvent {
    case proceed
    case done
    case surveyed(RebuildSurvey)
    case selected(point: String)
    /// False if the operator has to start the member.
    case started(Bool)
    /// nil if this host's member is not running.
    case running(RebuildReport?)
    case responses([RebuildResponse])
    /// May answer any effect.
    case failed(RebuildError)
}

public enum RebuildProposal {
    case rebuild(RebuildPlan)
    /// Finish an interrupted run whose new cluster exists.
    case finish(RebuildRecord)
    /// Keep that cluster, without the members that have not joined it.
    case giveUp
    /// Go back to the old cluster.
    case release(mayUndoCluster: Bool)
}

public enum RebuildOutcome: Equatable {
    case running([MemberRecord])
    case notStarted
    case cancelled
    case nothingToCancel
}
