import EtcdAPI
import GRPC
import Host
import MVCC
import Member
import NIOCore
import Polling

/// Reading the store for a call.
extension LoopMember {
    /// Runs `body` as ``whenCurrent(serializable:_:_:)`` does, unless what this member stores is known to be wrong: then nothing of it
    /// is shown. etcd shows it.
    func whenReadable(serializable: Bool, _ stream: GRPCStream, _ body: @escaping () -> Void) {
        if published.isKnownCorrupt { return stream.refuse(.corrupt) }
        // `body` holds the decoded request.
        whenCurrent(serializable: serializable, stream, holding: stream.summary.receivedBytes, body)
    }

    /// Runs `body` once a read is as fresh as was asked for: at once where the published state is the newest there can be.
    func whenCurrent(serializable: Bool, _ stream: GRPCStream, holding bytes: Int = 0, _ body: @escaping () -> Void) {
        if isCurrent() || serializable { return body() }
        submit(.readIndex, for: stream, holding: bytes) { answer in
            if case .refused(let error) = answer { stream.refuse(error) } else if stream.isOpen { body() }
        }
    }

    /// Goes on to the newest published state, and tells whether no member can have a newer one.
    func isCurrent() -> Bool {
        leaveOldState()
        return published.status.readsAreLinearizable && !port.hasLostDirectory
    }

    /// Lends a reader and answers the errors of reading.
    func reading(_ stream: GRPCStream, _ body: (inout Reader, Published) throws -> Void) {
        do { try withReader(body) } catch { refuse(stream, afterReading: error) }
    }

    func refuse(_ stream: GRPCStream, afterReading error: any Error) {
        switch error {
        case StoreError.compacted: stream.refuse(.compacted)
        case StoreError.futureRevision: stream.refuse(.futureRevision)
        default:
            port.fail("\(error)")
            // Clients and proxies repeat the call at another member.
            stream.refuse(.stopped)
        }
    }

    /// Runs `body` on a pool for reads, in turn with other tenants. Neither closure is called if the call ends before its turn.
    func read<Value: Sendable>(
        for stream: GRPCStream, on pool: ReadPool = .bulk, holding bytes: Int = 0, _ body: @escaping @Sendable () throws -> Value,
        done: @escaping (Result<Value, any Error>) -> Void
    ) {
        if stream.summary.user == nil { _ = try? caller(of: stream) }
        (pool == .bulk ? reads : cacheMisses).run(for: stream, holding: bytes) { [self] finished in
            let bound = NIOLoopBound((self, finished, done), eventLoop: eventLoop)
            port.read(pool, on: eventLoop) { FairLimiter.timed { Result(catching: body) } }.whenComplete { [eventLoop] result in
                eventLoop.afterSockets {
                    let (member, finished, done) = bound.value
                    // In this order, so that the call's next step competes for the thread.
                    done(result.flatMap(\.value))
                    finished((try? result.get().duration) ?? .seconds(0))
                    member.endBurst()
                }
            }
        }
    }
}
