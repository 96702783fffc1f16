"""What stands for programs on the runbook's hosts, by the name it is called under.

`systemctl` asks the test. `quorate` is the real one, with --dir and with the defaults that the package finds on a host. `etcdctl` is the
real one. Nothing is retried: where a reader has to wait, the page must say so.
"""

import json
import os
import socket
import subprocess
import sys


def systemctl(words):
    with socket.create_connection(("127.0.0.1", int(os.environ["RUNBOOK_UNITS"]))) as connection:
        connection.sendall(json.dumps([os.environ["RUNBOOK_HOST"], *words]).encode() + b"\n")
        status, text = json.loads(connection.makefile().read())
    print(text, end="", file=sys.stderr if status else sys.stdout)
    return status


def use_certificates():
    os.environ.update(json.loads(os.environ["RUNBOOK_CERTIFICATES"]))


def etcdctl(words):
    use_certificates()
    return subprocess.call([os.environ["RUNBOOK_ETCDCTL"], *words])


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
        case ["invite" | "move" | "restart" | "restore" | "status", *_]:
            command += ["--dir", folder]
        case ["recover", "--lost", *_]:
            command += ["--dir", folder]
        case ["repair", name, *_] if not name.startswith("-"):
            # A member has its socket in /run/quorate-member only under systemd.
            command += ["--data-dir", f"{folder}/member"]
        case ["backup", *_]:
            command.append(f"--config-file={folder}/backup.yaml")
    return subprocess.call(command)


if __name__ == "__main__":
    sys.exit({"systemctl": systemctl, "etcdctl": etcdctl, "quorate": quorate}[os.path.basename(sys.argv[0])](sys.argv[1:]))
