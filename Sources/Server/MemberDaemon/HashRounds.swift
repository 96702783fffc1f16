import LinuxHost
import MVCC
import Member
import NIOCore
import Records
import StateMachine
import Synchronization

/// Carries out a ``DigestQuery``: computes this member's digest, and requests those of the others.
final class HashRounds: Sendable {
    private typealias Computation = EventLoopFuture<KeyValueHashing.Hashes>

    private let network: PeerNetwork
    private let member: MemberThread
    private let memberID: UInt64
    private let clusterID: UInt64
    private let shared: Mutex<SharedHashes<Computation>> = Mutex(SharedHashes())

    init(_ network: PeerNetwork, _ member: MemberThread, memberID: UInt64, clusterID: UInt64) {
        self.network = network
        self.member = member
        self.memberID = memberID
        self.clusterID = clusterID
    }

    /// `report` is called once for each member, with an error if this member's own data cannot be read.
    ///
    /// - Parameter published: together with the query.
    func query(
        _ query: DigestQuery, _ published: Published,
        report: @escaping @Sendable (UInt64, Result<DigestResponse, any Error>) -> Void
    ) {
        // All at once: one after the other, the next compaction could come before the last member has begun.
        for id in query.members {
            guard id != memberID else {
                ownDigest(query, published).whenComplete { report(id, $0) }
                continue
            }
            let member: MemberRecord = published.status.membership.members.first { $0.id == id } ?? MemberRecord(id: id)
            network.eventLoop.flatSubmit { self.network.digest(of: member, query, clusterID: self.clusterID) }
                .whenComplete { report(id, $0) }
        }
    }

    private func ownDigest(_ query: DigestQuery, _ published: Published) -> EventLoopFuture<DigestResponse> {
        if let index = query.index { return network.eventLoop.flatSubmit { self.digest(at: index, published) } }
        let copiedFrom: UInt64? = published.status.integrity.copiedFrom
        let computation: Computation = member.hash(query.isDeferrable ? .deferrable : .awaited, on: network.eventLoop) {
            try KeyValueHashing(published.view, at: query.revision)
        }
        return computation.map { .digest(DataDigest(keys: $0.keys, copiedFrom: copiedFrom)) }
            .flatMapErrorThrowing { error in
                guard case StoreError.compacted = error else { throw error }
                return .digest(DataDigest(keys: nil))
            }
    }

    /// This member's digest at a checkpoint, for itself or another. To be called on the peers' event loop.
    func digest(at index: UInt64, _ published: Published) -> EventLoopFuture<DigestResponse> {
        guard let revision = published.revisionToHash(at: index) else {
            return network.eventLoop.makeSucceededFuture(published.digest(at: index, nil))
        }
        return hashes(at: revision, published).map { published.digest(at: index, $0) }
    }

    private func hashes(at revision: Int64, _ published: Published) -> Computation {
        let state: SharedHashes<Computation>.State = SharedHashes.State(published.view, at: revision)
        let isSuspect: Bool = published.hasCorruptAlarm
        if let known = shared.withLock({ $0.computation(of: state, isSuspect: isSuspect, now: SystemClock.now()) }) {
            return known
        }
        let computation: Computation = member.hash(.awaited, on: network.eventLoop) {
            try KeyValueHashing(published.view, at: revision, withHistory: true)
        }
        shared.withLock { $0.began(computation, of: state, now: SystemClock.now()) }
        return computation.always { _ in self.shared.withLock { $0.ended(state, now: SystemClock.now()) } }
    }
}
