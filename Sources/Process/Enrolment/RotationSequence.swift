/// How far a member has come in replacing the CAs. It stores a stage only when the stage's files are in use.
public enum RotationStage: Int, CaseIterable, Comparable, Sendable {
    case unaware
    /// It has the new CAs and accepts both old and new certificates.
    case trusting
    /// Its own certificates come from the new CAs.
    case issuing
    /// It knows that this is true of all members, so proxies and clients need only the new CA.
    case switched
    /// It rejects the old CAs.
    case finished

    public static func < (left: RotationStage, right: RotationStage) -> Bool { left.rawValue < right.rawValue }
}

/// Orders the steps of a rotation, so that no member rejects another: none enters a stage before all have reached the one before.
/// Stages never go back, so an outdated report only repeats a step.
enum RotationSequence {
    struct Step: Equatable, Sendable {
        /// An index into the reported stages.
        let member: Int
        let stage: RotationStage
    }

    /// nil once all members have reached the goal.
    /// - Parameter stages: of every member, in an order that all hosts agree on. Of two competing rotations, the first member takes one.
    static func next(_ stages: [RotationStage], goal: RotationStage) -> Step? {
        guard let lowest = stages.min(), lowest < goal, let member = stages.firstIndex(of: lowest),
            let stage = RotationStage(rawValue: lowest.rawValue + 1)
        else { return nil }
        return Step(member: member, stage: stage)
    }

    /// Whether a member has to carry out a step, which may be a repetition.
    static func isDue(_ step: RotationStage, at stage: RotationStage) throws(EnrolmentError) -> Bool {
        guard step.rawValue <= stage.rawValue + 1 else { throw EnrolmentError("the member has missed a step of the rotation") }
        return step > stage
    }
}
