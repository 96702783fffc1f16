/// The simulator's seeded bugs that cannot be injected from outside, and so are switches in shipped code. Only the simulator sets one.
package enum BugSwitch: Sendable {
    case forgottenVote, trustedLogEnd, oldTermCommit, refusalForcesElection, checkpointsLost, proxySharesTooEarly,
        proxySharesAcrossUsers
}
