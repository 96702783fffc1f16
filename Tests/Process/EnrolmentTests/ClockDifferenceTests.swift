import Enrolment
import Testing

struct ClockDifferenceTests {
    private func difference(_ memberTime: Int64) -> ClockDifference {
        ClockDifference(memberTime: memberTime, sent: 10_000, received: 10_040)
    }

    @Test func aSlowResponseIsNoDifference() {
        #expect([9_990, 10_000, 10_040, 10_050].map { difference($0).isNotable } == [true, false, false, true])
    }

    @Test func bothDirectionsBreakCertificates() {
        #expect(
            [.min, 6_400, 9_000, 11_000, .max].map { difference($0).breaksCertificates } == [true, true, false, false, true])
        #expect(difference(6_400).description == "this host's clock is 1h0m0s ahead of the member's")
        #expect(difference(.max).description.hasSuffix("behind the member's"))
    }
}
