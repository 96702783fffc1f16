import Balancing
import Host
import Testing

struct SilenceDetectorTests {
    /// All times are in milliseconds.
    private func probes(sent: [Int64] = [], heard: some Sequence<Int64>) -> [Int64] {
        var detector = SilenceDetector()
        let arrivals = Set(heard)
        return stride(from: 0, to: 20_000, by: 25).filter { time in
            let now = Instant(nanoseconds: 0) + .milliseconds(time)
            if sent.contains(time) { detector.expectResponse(now: now) }
            if arrivals.contains(time) { detector.heard(at: now, now: now) }
            return detector.isOverdue(now: now)
        }
    }

    @Test func unansweredRequestsCauseOneProbe() {
        #expect(probes(sent: [0, 5_000, 5_100], heard: [250, 5_300]) == [5_275])
    }

    @Test func bytesThatAreCountedLateDoNotAnswerANewerRequest() {
        var detector = SilenceDetector()
        detector.expectResponse(now: Instant(nanoseconds: 2))
        detector.heard(at: Instant(nanoseconds: 1), now: Instant(nanoseconds: 3))
        #expect(detector.deadline != nil)
    }

    @Test func aSteadyFlowCausesOneProbeWhenItStops() {
        #expect(probes(heard: stride(from: 0, through: 9_000, by: 25)) == [9_275])
        #expect(probes(heard: stride(from: 0, through: 9_000, by: 1_000)) == [10_250])
    }

    @Test func heartbeatsAndShortBurstsCauseNone() {
        #expect(probes(heard: [0, 4_000, 4_025, 4_050, 4_075, 4_500, 8_000, 12_000]).isEmpty)
    }
}
