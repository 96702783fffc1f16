"""What stands for programs on the runbook's hosts, by the name it is called under.

`systemctl` asks the test. `quorate` is the real one, with --dir and with the defaults that the package finds on a host. `etcdctl` is the
real one. Both are asked again while the cluster is on its way, as the pages tell their readers to.
"""

import json
import os
import socket
import subprocess
import sys
import time

PATIENCE_SECONDS = 45
#: What the pages say to try again after, and what a member that has just been started says.
PASSING = (
    "unhealthy cluster", "not enough started members", "in sync with leader", "no leader", "leader changed", "deadline exceeded",
    "connection refused", "request timed out", "too many learner", "is unhealthy",
)  # fmt: skip


def systemctl(words):
    with socket.create_connection(("127.0.0.1", int(os.environ["RUNBOOK_UNITS"])), timeout=60) as connection:
        connection.sendall(json.dumps([os.environ["RUNBOOK_HOST"], *words]).encode() + b"\n")
        status, text = json.loads(connection.makefile().read())
    print(text, end="", file=sys.stderr if status else sys.stdout)
    return status


def patiently(command, passing):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while True:
        done = subprocess.run(command, capture_output=True, text=True)
        passes = any(text in done.stderr + done.stdout for text in passing)
        if done.returncode == 0 or not passes or time.monotonic() > deadline:
            print(done.stdout, end="")
            print(done.stderr, end="", file=sys.stderr)
            return done.returncode
        time.sleep(0.3)


def use_certificates():
    os.environ.update(json.loads(os.environ["RUNBOOK_CERTIFICATES"]))


def etcdctl(words):
    use_certificates()
    return patiently([os.environ["RUNBOOK_ETCDCTL"], *words], PASSING)


def quorate(words):
    folder = os.environ["RUNBOOK_DIR"]
    command = [os.environ["RUNBOOK_QUORATE"], *words]
    # With --dir, the commands leave the member's unit to the caller.
    start, stop = ([verb, "--now", "quorate-member"] for verb in ("enable", "disable"))
    if words[0] in ("ctl", "repair"):
        use_certificates()
        if "--data-dir" not in words:
            os.environ.setdefault("ETCDCTL_ENDPOINTS", os.environ["RUNBOOK_ENDPOINT"])
    match words:
        case ["init" | "join", *_]:
            return subprocess.call([*command, "--dir", folder, *json.loads(os.environ["RUNBOOK_IDENTITY"])]) or systemctl(start)
        case ["leave"]:
            return subprocess.call([*command, "--dir", folder]) or systemctl(stop)
        case ["invite" | "move" | "restart" | "status", *_]:
            command += ["--dir", folder]
        case ["recover", "--lost", *_]:
            command += ["--dir", folder]
        case ["restore", *_]:
            return patiently([*command, "--dir", folder], ["changes are stored up to"])
        case ["repair", name] if not name.startswith("-"):
            # A member has its socket in /run/quorate-member only under systemd.
            command += ["--data-dir", f"{folder}/member"]
        case ["ctl", *_]:
            return patiently(command, PASSING)
        case ["backup", *_]:
            # The first backup takes a moment, and so does the last second.
            return patiently([*command, f"--config-file={folder}/backup.yaml"], ["there are no backups", "changes are stored up to"])
    return subprocess.call(command)


if __name__ == "__main__":
    sys.exit({"systemctl": systemctl, "etcdctl": etcdctl, "quorate": quorate}[os.path.basename(sys.argv[0])](sys.argv[1:]))
