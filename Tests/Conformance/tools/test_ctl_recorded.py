"""`quorate ctl` prints what etcdctl of each release printed: 244 calls, recorded beside real etcd.

The recordings are of etcdctl 3.5.33, 3.6.14 and 3.7.1, each with a member of its own release. Here a member of Quorate behaves as that release."""

import json
import os
import pathlib
import re
import shlex
import subprocess

import pytest

from harness import releases
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.timing import DEADLINE

BINARY = os.environ.get("QUORATE_BINARY") or releases.ROOT / ".build" / "release" / "quorate"
FIXTURES = pathlib.Path(__file__).parents[1] / "fixtures"

TXN = 'val("a") = "{}"\n\nput kt v\nget a\ndel ksimple\n\nget a\n\n'
#: What was typed, by the place of the call in the recording.
INPUT = {
    54: "from standard input",
    116: "\n\n\n",
    117: "nonsense\n",
    118: "\nput d 1\nput d 2\n\n\n",
    206: "pw2\n",
}

#: Where the words are Quorate's own, and only the exit code has to be etcdctl's.
OWN_WORDS = {
    "etcdctl nope": "help",
    "etcdctl get a --nope": "help",
    "etcdctl endpoint": "help",
    "etcdctl version": "the releases are fixed",
}

#: Better on purpose, or a later release's.
OTHERWISE = {
    "etcdctl get p/ --prefix --count-only": "the number is printed in every layout",
    "etcdctl snapshot status s.db": "etcdutl's command is there in every release",
    "etcdctl lease grant 0": "the shortest lease depends on the election timeout",
    "3.5 etcdctl get p/ --prefix --min-mod-rev 20": "later flags are there in every release",
    "3.5 etcdctl downgrade validate 3.4": "and later commands",
    "3.5 etcdctl downgrade validate 3.5": "",
    "3.5 etcdctl downgrade cancel": "",
    "3.5 etcdctl downgrade enable 9.9": "",
    "3.5 etcdctl defrag --user usimple:pw": "members of 3.5 refuse it in the words of their store",
    "3.5 etcdctl snapshot save t.db --user usimple:pw": "",
}


def masked(text):
    text = re.sub(r"127\.0\.0\.1:\d{4,5}", "ADDRESS", text)
    text = re.sub(r"(took:? =? ?|\"took\":\"|Took\" : )[\d.]+(µs|ms|s)", r"\1T", text)
    text = re.sub(r"\b[\d.]+(µs|ms)\b", "T", text)
    text = re.sub(r"\b\d{15,20}\b|\b[0-9a-f]{12,16}\b", "ID", text)
    # Sizes, terms and indexes are the member's own; so are hashes of a history with other revisions.
    text = re.sub(r"\b[\d.]+ [kM]B\b|\b\d+%|remaining\(\d+s\)", "N", text)
    text = re.sub(r'("(?:RaftTerm|RaftIndex|RaftAppliedIndex|DBSize|DBSizeInUse|Hash)" : )\d+', r"\1N", text)
    text = re.sub(r'("(?:raft_term|raftIndex|raftTerm|raftAppliedIndex|dbSize|dbSizeInUse|hash)":)\d+', r"\1N", text)
    text = re.sub(r"(true|false), (true|false), \d+, \d+, \d+", r"\1, \2, N, N, N", text)
    text = re.sub(r"(ADDRESS(?:,| [│|])) +\d{6,10}", r"\1 N", text)
    text = re.sub(r'("ttl":|"TTL" : )\d+(?!\d)(?=,"granted|\n"Granted)', r"\1N", text)
    text = re.sub(r"3\.5\.\d+", "3.5.N", text)
    # An id is made of the URLs and the second, so either is found to be there first.
    text = text.replace("member ID already exist", "Peer URLs already exists")
    text = re.sub(r"(?<= )\d+ ([|│]) +\d+ (?=[|│])", r"N \1 N ", text)
    # Tables are as wide as what stands in them, and some packages of etcd draw newer ones.
    text = re.sub("[│┌┬┐├┼┤└┴┘]", lambda found: "|" if found[0] == "│" else "+", text)
    text = re.sub(r"[-─]{3,}", "-", text)
    return re.sub(r" {2,}", " ", text)


def last_line(text):
    """Before its error etcdctl writes what its client logs. Quorate says more where that helps."""
    lines = [line for line in text.strip().splitlines() if not line.startswith('{"level"') and line.strip()]
    return re.sub("(Error: EOF).*", r"\1", masked(lines[-1])) if lines else ""


def arranged(text):
    """Members and roles stand in an order that depends on random ids."""
    return sorted(re.split(r'[\n,"]', text))


def calls(program, member, commands, folder):
    """What a program answers to (place in the recording, command): exit code, standard output, standard error."""
    ids = {"LEASE": "", "MEMBER": ""}
    endpoint = member.endpoint if member.endpoint.startswith("http") else "http://" + member.endpoint
    before = None
    for place, command in commands:
        words = [ids.get(word, word) for word in shlex.split(command)[1:]]
        typed = INPUT.get(place, "")
        if command.startswith("etcdctl txn -w"):
            # The first of two succeeds.
            typed = TXN.format("other" if command == before else "from standard input")
        before = command
        done = subprocess.run(
            [*program, *words], input=typed.encode(), capture_output=True, timeout=DEADLINE, cwd=folder,
            # Words are compared, not speed: no recorded call ended by a time-out.
            env=clean_environment() | {"ETCDCTL_ENDPOINTS": endpoint, "ETCDCTL_COMMAND_TIMEOUT": "40s"},
        )  # fmt: skip
        out, error = (stream.decode(errors="backslashreplace") for stream in (done.stdout, done.stderr))
        if made := re.match(r"lease ([0-9a-f]{16}) granted with TTL\(500s\)\n", out):
            ids["LEASE"] = made.group(1)
        if command == "etcdctl lease grant 0":
            # It had expired when the recording listed the leases, but the calls in between can be quicker than its TTL.
            shortest = int(out.split()[1], 16)
            poll(lambda lease=shortest: "granted_ttl" not in member.client.lease(lease), "the shortest lease expires", 0.1)
        if made := re.match(r"Member +([0-9a-f]+) added", out):
            ids["MEMBER"] = made.group(1)
        yield done.returncode, out, error


def differences(release, recording, answers):
    found = []
    for place, (row, (code, out, error)) in enumerate(zip(recording, answers, strict=True)):
        command = row["command"]
        if command in OTHERWISE or f"{release} {command}" in OTHERWISE:
            continue
        same = code == row["exit"]
        if command not in OWN_WORDS and "protobuf" not in command:
            same = same and arranged(masked(out)) == arranged(masked(row["stdout"]))
            if row["exit"]:
                same = same and last_line(error) == last_line(row["stderr"])
        if not same:
            found.append(f"{place} {command}\n  etcdctl: {row['exit']} {masked(row['stdout'])!r} {last_line(row['stderr'])!r}\n"
                         f"  here:    {code} {masked(out)!r} {last_line(error)!r}")
    return found


def recorded(release):
    return [json.loads(line) for line in (FIXTURES / f"etcdctl-{release}.jsonl").read_text().splitlines()]


@pytest.mark.variation(but="3.7.1")
@pytest.mark.parametrize("release", ["3.5.33", "3.6.14", "3.7.1"])
def test_every_recorded_call_gives_the_same(daemons, tmp_path, release):
    member = daemons(quorate(release[:3]), "m1", name="m1", flags=["--bcrypt-cost", "4"]).start()
    recording = recorded(release)
    answers = calls([str(BINARY), "ctl"], member, list(enumerate(row["command"] for row in recording)), tmp_path)
    found = differences(release[:3], recording, answers)
    assert not found, f"{len(found)} of {len(recording)}\n" + "\n".join(found)


#: What only some of the releases have, or print otherwise than the others.
LATER = [
    "endpoint health", "move-leader", "--hex -w json", "alarm list -w fields", "txn -w json",
    "endpoint hashkv --rev", "auth status", "auth enable", "defrag", "snapshot", "version", "nope", "downgrade", "min-mod-rev", "--count-only"]


@pytest.mark.slow
@pytest.mark.parametrize("client", releases.available(), ids=lambda release: release.version)
@pytest.mark.parametrize("server", ["etcd", "quorate"])
def test_each_call_gives_what_a_real_etcdctl_gives(daemons, tmp_path, client, server):
    """The same calls by both programs, to a member each."""
    # Quorate prints as etcdctl of the release that its member behaves as. There is none of 3.4.
    line = max(client.version[:3], "3.5")
    if server == "etcd":
        made = [daemons(etcd(client), name, name="m1").start() for name in ("theirs", "ours")]
    else:
        made = [daemons(quorate(line), name, name="m1").start() for name in ("theirs", "ours")]
    commands = [(place, row["command"]) for place, row in enumerate(recorded("3.5.33")) if not any(word in row["command"] for word in LATER)]
    (tmp_path / "a").mkdir()
    (tmp_path / "b").mkdir()
    theirs = [
        {"command": command, "exit": code, "stdout": out, "stderr": error}
        for (_, command), (code, out, error) in zip(commands, calls([str(client.etcdctl)], made[0], commands, tmp_path / "a"), strict=True)
    ]
    found = differences(line, theirs, calls([str(BINARY), "ctl"], made[1], commands, tmp_path / "b"))
    assert not found, f"{len(found)} of {len(commands)}\n" + "\n".join(found)


def test_every_flag_of_etcdctl_is_known():
    """What etcdctl 3.4 to 3.7 has, read out of its sources: by command, and under "" what all commands have."""

    def text(*words):
        return subprocess.run([str(BINARY), "ctl", *words], capture_output=True, text=True, timeout=DEADLINE, env=clean_environment()).stdout

    flags = json.loads((FIXTURES / "etcdctl-flags.json").read_text())
    missing = [name for name, *_ in flags.pop("") if f"--{name}" not in text("options", "--help")]
    # 3.4's way from the v2 store, which Quorate does not have.
    del flags["migrate"]
    for command, own in flags.items():
        if any(other.startswith(command + " ") for other in flags):
            continue
        shown = text(*command.split(), "--help")
        if f"ctl {command}" not in shown:
            missing.append(command)
        missing += [f"{command} --{name}" for name, *_ in own if f"--{name}" not in shown]
        missing += [f"{command} -{letter[0]}" for _, *letter in own if letter and f"-{letter[0]}, " not in shown]
    assert not missing
