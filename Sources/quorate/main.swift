import Glibc
import LinuxHost

StandardDescriptors.complete()
OpenFileLimit.raise()
ProcessSignals.blockUnused()
let code = Program.run(ProcessArguments.texts)
// `exit` flushes too, but ignores a failure.
if code == 0, fflush(nil) != 0 {
    perror("Error: standard output")
    exit(6)
}
exit(code)
