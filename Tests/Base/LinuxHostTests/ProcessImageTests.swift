import Glibc
import Testing

@testable import LinuxHost

struct ProcessImageTests {
    /// The kernel refuses threads only for a moment of the `execve`, so one round may miss it.
    @Test(arguments: 1...20)
    func aThreadThatIsRefusedMeanwhileDoesNotEndTheProcess(round: Int) async {
        await #expect(processExitsWith: .success) {
            let isBusy = WakeSignal()
            DaemonThread.start("starter") {
                while true { DaemonThread.start("brief") { isBusy.wake() }.join() }
            }.detach()
            isBusy.wait(.seconds(60))
            Issue.record("\(ProcessImage.replace(by: "/bin/true", addingEnvironment: []))")
            exit(1)
        }
    }
}
