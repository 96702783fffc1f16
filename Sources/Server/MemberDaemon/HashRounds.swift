import MVCC
import Member
import NIOCore
import NIOPosix
import Records
import StateMachine

/// Carries out a ``DigestQuery``: computes this member's digest, and requests those of the others.
final class HashRounds: Sendable {
    /// Bytes of the history read in one go, a few milliseconds' work.
    private static let sliceBytes = 4 << 20
    /// Between two slices a pause of so many times what the slice took: a quarter of one thread's time is used at most.
    private static let pauseFactor: Int64 = 3

    private let network: PeerNetwork
    private let pool: NIOThreadPool
    private let memberID: UInt64
    private let clusterID: UInt64

    init(_ network: PeerNetwork, _ pool: NIOThreadPool, memberID: UInt64, clusterID: UInt64) {
        self.network = network
        self.pool = pool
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
        var previous: EventLoopFuture<Void> = network.eventLoop.makeSucceededVoidFuture()
        for id in query.members {
            guard id != memberID else {
                ownDigest(query, published).whenComplete { report(id, $0) }
                continue
            }
            let member: MemberRecord = published.status.membership.members.first { $0.id == id } ?? MemberRecord(id: id)
            let response = previous.flatMap { self.network.digest(of: member, query, clusterID: self.clusterID) }
            response.whenComplete { report(id, $0) }
            // Unless clients may be waiting, only one other member at a time reads its data.
            if query.index == nil { previous = response.map { _ in } }
        }
    }

    private func ownDigest(_ query: DigestQuery, _ published: Published) -> EventLoopFuture<DigestResponse> {
        if let index = query.index { return pool.runIfActive(eventLoop: network.eventLoop) { try published.digest(at: index) } }
        let copiedFrom: UInt64? = published.status.integrity.copiedFrom
        do throws(StoreError) {
            let hashing = try KeyValueHashing(published.view, at: query.revision)
            return hashSlowly(hashing).map { .digest(DataDigest(keys: $0, copiedFrom: copiedFrom)) }
        } catch {
            return network.eventLoop.makeCompletedFuture(
                error == .compacted ? .success(.digest(DataDigest(keys: nil))) : .failure(error))
        }
    }

    private func hashSlowly(_ hashing: KeyValueHashing) -> EventLoopFuture<KeyValueHash> {
        let began = NIODeadline.now()
        return pool.runIfActive(eventLoop: network.eventLoop) {
            var hashing = hashing
            let hash = try hashing.step(bytes: HashRounds.sliceBytes)
            return (hashing, hash)
        }.flatMap { hashing, hash in
            if let hash { return self.network.eventLoop.makeSucceededFuture(hash) }
            let pause = TimeAmount.nanoseconds((NIODeadline.now() - began).nanoseconds * HashRounds.pauseFactor)
            return self.network.eventLoop.flatScheduleTask(in: pause) { self.hashSlowly(hashing) }.futureResult
        }
    }
}
