"""Writes packaging/function-order: `run order`, after changes to paths that requests take. Needs valgrind, binutils and linux-perf.

The linker puts the functions that are named there side by side. So a request, and a start of `quorate ctl`, touch few pages of the program. Names that no
longer exist are passed over.
"""

import collections
import contextlib
import pathlib
import re
import signal
import subprocess
import tempfile

import bench_api
from harness import releases
from harness.daemon import Daemon, clean_environment, kill_all, quorate
from harness.measuring import Benchmark
from harness.trio import Proxy, Trio

BINARY = pathlib.Path(quorate().command[0]).resolve()
LOADS = (["put", "--val-size", 256], ["range", "a"], ["txn-put"], ["lease-keepalive"])


def called_in(profile):
    """The program's own functions in a file of callgrind."""
    objects, functions, is_own = {}, {}, False
    for line in profile.read_text(errors="replace").splitlines():
        # `ob` and `fn` say where a cost belongs, `cob` and `cfn` what was called from there. A name stands behind its number once.
        match = re.match(r"c?(ob|fn)=\((\d+)\)(?: (.*))?", line)
        if not match:
            continue
        names = objects if match[1] == "ob" else functions
        if match[3]:
            names[match[2]] = match[3]
        if line.startswith("ob="):
            is_own = names[match[2]].endswith("/quorate")
        elif line.startswith("fn=") and is_own and not names[match[2]].startswith("0x"):
            yield re.sub(r"'\d+$", "", names[match[2]])


def of_starts(folder, member):
    subprocess.run(["objcopy", "--strip-debug", BINARY, folder / "quorate"], check=True)
    for words in ("get a", "put a b", "member list -w table", "endpoint status"):
        tool = ["valgrind", "-q", "--tool=callgrind", "--demangle=no", f"--callgrind-out-file={folder}/calls"]
        command = [folder / "quorate", "ctl", "--endpoints", member.endpoint, *words.split()]
        subprocess.run([*tool, *command], check=True, stdout=subprocess.DEVNULL, env=clean_environment())
        yield from called_in(folder / "calls")


def of_requests(folder, members, proxy):
    """The rarest first."""
    pids = ",".join(str(each.process.pid) for each in [*members, proxy])
    with subprocess.Popen(["perf", "record", "-q", "-g", "-F", "8000", "-o", folder / "samples", "-p", pids]) as perf:
        try:
            for load in LOADS:
                Benchmark([proxy.endpoint], [*load, "--duration", "4s"]).figures()
            bench_api.locks(members[0])
        finally:
            perf.send_signal(signal.SIGINT)
    script = ["perf", "script", "-i", folder / "samples", "-F", "ip,sym,dso", "--no-inline", "--no-demangle"]
    frames = subprocess.run(script, check=True, capture_output=True, text=True).stdout
    counts = collections.Counter(re.findall(rf" ([\w$.]+) \({re.escape(str(BINARY))}\)", frames))
    return [name for name, count in reversed(counts.most_common()) if count > 1]


def main():
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))

        def make(software, directory, **options):
            member = Daemon(software, folder / directory, **options)
            stack.callback(kill_all, [member])
            return member

        trio = Trio(make, quorate())
        proxy = Proxy(folder / "proxy", trio.urls)
        stack.callback(proxy.kill)
        starting = dict.fromkeys(of_starts(folder, trio.members[0]))
        serving = of_requests(folder, trio.members, proxy.start())
    # What both call stands between them.
    order = dict.fromkeys([*sorted(serving, key=lambda name: name in starting), *starting])
    (releases.ROOT / "packaging" / "function-order").write_text("\n".join(order) + "\n")


if __name__ == "__main__":
    main()
