import Host
import Raft
import Records
import WAL

/// Keeps a member that may have forgotten records from voting, and an only voter from forgetting any.
extension Member {
    /// To be called before committed entries are applied, so that an only voter has copied them by then.
    func protectLogTail() throws(MemberFailure) {
        log.note(leader: raft.leader, of: raft.term)
        let commitsAlone: Bool = isOnlyVoter && raft.role == .leader
        // During a replay, the voters are those of an earlier time.
        guard commitsAlone || startup.hasReplayed && (!isOnlyVoter || raft.leader != 0) else { return }
        do { try log.setCopiesTail(commitsAlone) } catch { throw .log(error) }
    }

    /// It has only the entries that every founder writes. A member that has lost its directory looks the same, if no peer responded to
    /// its first start.
    var looksNewlyBootstrapped: Bool {
        raft.firstIndex == 1 && raft.term(at: raft.lastIndex) == 1 && !isOnlyVoter && !forks.hasFollowedLeader && !raft.abstains
    }

    /// Only a member that has run has client URLs.
    func abstainIfKnown(to peer: HistoryReport, now: Instant) throws(MemberFailure) {
        guard looksNewlyBootstrapped, raft.role != .leader,
            peer.members.contains(where: { $0.id == settings.memberID && !$0.clientURLs.isEmpty })
        else { return }
        let record = AbstentionRecord(emptiedAmong: peer.members)
        do { try record.write(opening.disk, opening.directory) } catch { throw .disk(error) }
        abstention = record
        raft.abstain(record.doubt(leader: 0), now: now)
    }

    /// At the end of a turn, when the entries and the vote that have ended the doubt are durable.
    func reviewAbstention() throws(MemberFailure) {
        guard abstention != nil else { return }
        if raft.abstains {
            // An only voter awaits nobody, and stops abstaining once it has replayed its log.
            if !raft.awaitedVoters.isEmpty, !exchange(&hasReportedAbstention, with: true) {
                output.events.append(.abstentionBegan)
            }
            return
        }
        do { try AbstentionRecord.remove(opening.disk, opening.directory) } catch { throw .disk(error) }
        abstention = nil
        if exchange(&hasReportedAbstention, with: false) { output.events.append(.abstentionEnded) }
    }
}
