"""`quorate ctl` prints what etcdctl prints: the same words go to a member each."""

import os
import re
import subprocess

import pytest

from harness.daemon import clean_environment, quorate
from harness.releases import ROOT
from harness.timing import DEADLINE

#: LEASE and MEMBER stand for the last ids that were printed.
COMMANDS = """
put a 1
put a 2 --prev-kv
put b/1 x
put b/2 yy
put b/10 -- -z
get a
get b/ --prefix
get b/ --prefix --keys-only
get b/ --prefix --print-value-only
get b/ --prefix --limit 1
get b/ --prefix --order DESCEND
get b/ --prefix --sort-by VALUE --order DESCEND
get a b/2
get b/2 --from-key
get a --rev 2
get a --rev 99
get a --consistency s
get a --consistency x
get nothing
get
get a --prefix --from-key
get a --nonsense
del nothing
del b/1 --prev-kv
del b/ --prefix
compaction 3
compaction 3
get a --rev 2
lease grant 500
put hung 1 --lease LEASE
lease timetolive LEASE
lease timetolive LEASE --keys
lease keep-alive LEASE --once
lease list
lease revoke LEASE
lease revoke LEASE
lease timetolive LEASE
get hung
member list
member add learner --learner --peer-urls http://127.0.0.1:2
member remove 1234
member li
endpoint status
endpoint health
alarm list
alarm disarm
defrag
auth status
user add root:pw
user add root:pw
user add alice:pw
user add bob --no-password
user list
role add reader
role grant-permission reader read a
role grant-permission reader readwrite b/ --prefix
role grant-permission reader write c d
role grant-permission reader read z --from-key
role grant-permission reader nonsense a
role get reader
role revoke-permission reader a
role revoke-permission reader a
role revoke-permission reader c d
role list
user grant-role alice reader
user grant-role root root
user get alice
auth enable
get a
get b/ --prefix --user alice:pw
get a --user alice:pw
get a --user alice:wrong
get a --user root --password pw
user revoke-role alice reader --user root:pw
user delete alice --user root:pw
role delete reader --user root:pw
auth disable --user root:pw
"""


def masked(text):
    # Members stand in the order of their ids.
    text = re.sub(r'(?<=CLUSTER=")[^"]*', lambda found: ",".join(sorted(found[0].split(","))), text)
    text = re.sub(r"took = \S+", "took = T", re.sub(r"127\.0\.0\.1:\d{4,}", "ADDRESS", text))
    text = re.sub(r"\b[0-9a-f]{13,16}\b|remaining\(\d+s\)|\d+ kB, |\d+, \d+, \d+, $", "N", text, flags=re.M)
    # Short ids have blanks in front.
    return re.sub(r" +N", " N", text)


def transcript(member, program):
    lease, lines = "", []
    for line in COMMANDS.strip().splitlines():
        words = [word.replace("LEASE", lease) for word in line.split()]
        done = subprocess.run([*program, "--endpoints", member.endpoint, *words], capture_output=True, text=True, timeout=DEADLINE, env=clean_environment())
        found = re.match(r"lease ([0-9a-f]{16}) granted", done.stdout)
        lease = found.group(1) if found else lease
        # Of errors the last line is the answer; before it etcdctl writes what its client logs.
        error = done.stderr.strip().splitlines()[-1:] if done.returncode else []
        printed = masked(done.stdout)
        if line.startswith("member li"):
            printed = "".join(sorted(printed.splitlines(keepends=True)))
        lines.append((line, printed, done.returncode, [masked(each) for each in error]))
    return lines


#: Where etcdctl says how it is used, or tells of its own parts.
OTHER_WORDS = {"get", "get a --nonsense", "get a --consistency x", "get a --prefix --from-key", "role grant-permission reader nonsense a"}


def test_it_prints_what_etcdctl_prints(daemons, reference):
    binary = os.environ.get("QUORATE_BINARY") or ROOT / ".build" / "release" / "quorate"
    theirs = transcript(daemons(quorate("3.5"), "theirs", flags=["--bcrypt-cost", "4"]).start(), [str(reference.etcdctl)])
    ours = transcript(daemons(quorate("3.5"), "ours", flags=["--bcrypt-cost", "4"]).start(), [str(binary), "ctl"])
    for expected, found in zip(theirs, ours, strict=True):
        if expected[0] in OTHER_WORDS:
            assert expected[2] != 0 and found[2] != 0 and found[3], found
    assert [each for each in ours if each[0] not in OTHER_WORDS] == [each for each in theirs if each[0] not in OTHER_WORDS]


def test_keys_and_values_are_bytes(daemons):
    member = daemons(quorate(), "m").start()
    binary = os.environ.get("QUORATE_BINARY") or ROOT / ".build" / "release" / "quorate"

    def run(*words, **options):
        return subprocess.run([str(binary), "ctl", *words], capture_output=True, timeout=DEADLINE, check=True, **options).stdout

    environment = clean_environment() | {"ETCDCTL_ENDPOINTS": f"127.0.0.1:1,{member.endpoint}"}
    value = bytes(range(256)) * 20_000
    with pytest.raises(subprocess.CalledProcessError):
        run("put", "large", input=value, env=environment)
    for number in range(6):
        assert run("put", f"k{number}", input=value[:1_000_000], env=environment) == b"OK\n"
    assert run("get", "k", "--prefix", "--print-value-only", env=environment) == (value[:1_000_000] + b"\n") * 6
