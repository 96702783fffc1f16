import Addresses
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Member

/// What the members of a cluster hold, by a hash of each at one revision, and by their revisions, leases and users.
struct MemberData: Equatable {
    struct Member: Equatable {
        enum Answer: Equatable {
            case hash(UInt32)
            case none(reason: String)
        }

        let id: UInt64
        let name: String
        var answer: Answer
        /// A learner is not compared, which is no failure.
        var isLearner: Bool = false
        /// Where it answers.
        var url: String?
        /// The source of its page file, if that is an unverified copy.
        var copiedFrom: UInt64?
        /// Its side of the ``MemberFacts`` on which members with the same hash disagree.
        var disputed: Set<String> = []
        /// The topics that it did not report, each with the reason.
        var notCompared: [String] = []

        var hash: UInt32? { if case .hash(let hash) = answer { hash } else { nil } }
        /// How people call it.
        var title: String { name.isEmpty ? hexadecimal(id) : name }

        func holdsTheSame(as other: Member) -> Bool { hash != nil && hash == other.hash && disputed == other.disputed }
    }

    var members: [Member]
    /// Up to which changes the hashes go.
    let revision: Int64

    /// The first member of the majority that holds the same. An unverified copy counts together with its source.
    var majority: Member? {
        var (groups, sources): ([UInt64: UInt32], [UInt64: UInt64]) = ([:], [:])
        for member in members {
            groups[member.id] = members.firstIndex(where: member.holdsTheSame).map { UInt32($0) }
            sources[member.id] = member.copiedFrom
        }
        let winner = DataVote(memberCount: members.count { !$0.isLearner }, hashes: groups, sources: sources).majority.first
        return winner.flatMap { groups[$0] }.map { members[Int($0)] }
    }

    private var answering: [Member] { members.filter { $0.hash != nil } }

    var haveAllVotersAnswered: Bool { members.allSatisfy { $0.hash != nil || $0.isLearner } }

    /// Those that answered hold the same.
    var isSame: Bool { answering.first.map { answering.allSatisfy($0.holdsTheSame) } ?? true }

    /// Those that hold something else than the majority; without one, all that answered.
    var differing: [Member] {
        guard !isSame else { return [] }
        return majority.map { majority in answering.filter { !$0.holdsTheSame(as: majority) } } ?? answering
    }

    func verdict(on member: Member) -> String {
        switch member.answer {
        case .none(let reason): return "no answer: \(reason)"
        case .hash(let hash):
            var text = "hash \(hash) at revision \(revision)"
            guard !isSame else { return text }
            if let source = member.copiedFrom {
                text += ", an unverified copy from \(members.first { $0.id == source }?.title ?? hexadecimal(source))"
            }
            guard let majority, let expected = majority.hash else {
                return text + Self.list(", with ", member.disputed) + ", and no majority agrees"
            }
            guard hash == expected else { return text + ", but the majority has \(expected)" }
            return text + Self.list("; unlike the majority it has ", member.disputed.subtracting(majority.disputed))
                + Self.list("; only the majority has ", majority.disputed.subtracting(member.disputed))
        }
    }

    private static func list(_ introduction: String, _ statements: Set<String>) -> String {
        guard !statements.isEmpty else { return "" }
        let shown = statements.sorted().prefix(5)
        return introduction + shown.joined(separator: ", ")
            + (statements.count > shown.count ? " and \(statements.count - shown.count) more" : "")
    }
}

extension MemberData {
    /// Reading a whole history takes a while.
    private static let patience = Duration.seconds(600)
    /// Compactions and changes reach the members at different moments.
    private static let attempts = 5

    /// How long a member that starts may take to answer.
    private static let attemptsUntilStarted = 100

    /// Asks all members, and again where they seem to differ.
    ///
    /// - Parameters:
    ///   - stopped: who is not asked.
    ///   - waits: for members that do not answer yet.
    init(
        _ client: ClusterClient, _ options: ControlOptions, without stopped: UInt64? = nil, waits: Bool = false
    ) throws(CommandFailure) {
        let members: [ClusterMember]
        do throws(ClientFailure) {
            members = try client.ask(MemberListRequest(linearizable: false)).members.sorted {
                ($0.name, $0.id) < ($1.name, $1.id)
            }
        } catch {
            throw CommandFailure(error)
        }
        guard !members.contains(where: { $0.id == 0 }) else {
            throw CommandFailure("this endpoint lists a proxy in place of the members: give --endpoints the URL of a member")
        }
        var round = Round(client, options, members, without: stopped, atNewest: false)
        var attempt = 1
        while !round.isClear || waits && !round.data.haveAllVotersAnswered,
            attempt < (waits && round.data.isSame ? Self.attemptsUntilStarted : Self.attempts)
        {
            client.sleep(.milliseconds(300))
            attempt += 1
            // At the revision of the last compaction some answer with what that one has left, and others cannot. Nobody is at another one
            // as long as nobody writes.
            round = Round(client, options, members, without: stopped, atNewest: attempt.isMultiple(of: 2))
        }
        self = round.data
        // The hashes end at the lowest revision, so a member that lacks the last writes still has the same one.
        let common = isSame ? answering.first?.hash : majority?.hash
        let alike = round.reached.filter { common != nil && self.members[$0.index].hash == common }
        guard alike.count > 1 else { return }
        MemberSampling(
            client,
            requestsAuthStatus: round.releases.count { $0 >= EtcdRelease(major: 3, minor: 5) } == members.count { !$0.isLearner }
        )
        .compare(&self.members, at: alike.map { ($0.index, $0.endpoint) })
    }

    /// One question to everybody.
    private struct Round {
        var data: MemberData
        /// Everybody who could be reached could be compared, and holds the same.
        var isClear: Bool
        var reached: [Reached] = []
        var releases: [EtcdRelease] = []

        typealias Reached = (index: Int, endpoint: EndpointAddress, revision: Int64)

        init(
            _ client: ClusterClient, _ options: ControlOptions, _ members: [ClusterMember], without stopped: UInt64?,
            atNewest: Bool
        ) {
            var (reached, releases) = ([Reached](), [EtcdRelease]())
            var found = members.map { Member(id: $0.id, name: $0.name, answer: .none(reason: "it has never started")) }
            for (index, member) in members.enumerated() {
                found[index].isLearner = member.isLearner
                if member.id == stopped || member.isLearner {
                    found[index].answer = .none(reason: member.id == stopped ? "it is stopped" : "a learner serves no hashes")
                    continue
                }
                for url in member.clientURLs {
                    do {
                        let endpoint = try options.addresses(url, isSecure: false)[0]
                        let status = try client.ask(StatusRequest(), at: endpoint)
                        found[index].url = url
                        reached.append((index, endpoint, status.header?.revision ?? 0))
                        if let release = EtcdRelease(status.version) { releases.append(release) }
                        break
                    } catch { found[index].answer = .none(reason: "\(error)") }
                }
            }
            // Who lags behind has no later one.
            let revision = reached.map(\.revision).min() ?? 0
            Self.compare(&found, reached, client, at: atNewest ? 0 : revision)
            data = MemberData(members: found, revision: revision)
            isClear = data.isSame && reached.allSatisfy { found[$0.index].hash != nil }
            (self.reached, self.releases) = (reached, releases)
        }

        /// - Parameter revision: 0 for the newest of each.
        private static func compare(
            _ found: inout [Member], _ reached: [Reached], _ client: ClusterClient, at revision: Int64
        ) {
            var first: HashKVResponse?
            for (index, endpoint, _) in reached {
                do throws(ClientFailure) {
                    let hash = try client.ask(AttributedHashRequest(revision: revision), at: endpoint, timeout: patience)
                    let answer = hash.response
                    found[index].copiedFrom = hash.copiedFrom == 0 ? nil : hash.copiedFrom
                    let other = first ?? answer
                    first = other
                    if answer.compactRevision != other.compactRevision {
                        found[index].answer = .none(
                            reason:
                                "its compact revision is \(answer.compactRevision), but other members have \(other.compactRevision)"
                        )
                    } else if revision == 0, answer.header?.revision != other.header?.revision {
                        found[index].answer = .none(reason: "its revision differs from the other members'")
                    } else {
                        found[index].answer = .hash(answer.hash)
                    }
                } catch { found[index].answer = .none(reason: error.description) }
            }
        }
    }
}
