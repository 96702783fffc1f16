import Member

extension LoopMember {
    /// A removal, an addition, and the response.
    private static let mostSeatSteps: Int = 3

    /// Has the leader take the steps of a request until one has to wait. Only a check ends with ``SeatResponse/proceed``.
    public func requestSeat(_ request: SeatRequest, _ done: @escaping (SeatResponse) -> Void) {
        requestSeat(request, stepsLeft: Self.mostSeatSteps, done)
    }

    private func requestSeat(_ request: SeatRequest, stepsLeft: Int, _ done: @escaping (SeatResponse) -> Void) {
        guard stepsLeft > 0 else { return done(.deferred("the membership is changing")) }
        let next: Completion = { [self] answer in
            let response: SeatResponse = SeatResponse(answer)
            guard response == .proceed, !request.isCheck else { return done(response) }
            requestSeat(request, stepsLeft: stepsLeft - 1, done)
        }
        submitToLeader(.seat(request)) { [self] answer in
            if case .deferred(.unsupported) = answer { standInForLeader(request, next) } else { next(answer) }
        }
    }

    /// The leader is etcd or an earlier release, so this member decides, on the newest membership and the leader's health report.
    private func standInForLeader(_ request: SeatRequest, _ done: @escaping Completion) {
        submit(.readIndex) { [self] answer in
            if case .refused = answer { return done(answer) }
            submitToLeader(.clusterHealth) { [self] answer in
                guard case .clusterHealth(let report) = answer else { return done(answer) }
                submit(.seat(request, leaderReport: report), done)
            }
        }
    }
}
