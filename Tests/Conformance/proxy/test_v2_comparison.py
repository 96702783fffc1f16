"""`--v2-prefix`, compared with etcd 3.4's own v2 API."""

import contextlib
import random

import pytest

from harness import releases
from harness.daemon import etcd, poll, quorate
from harness.deployment import run
from harness.v2 import Keys, comparable, random_key, random_request, without_times


@pytest.fixture
def old():
    return releases.exact("3.4.23") or pytest.skip("no etcd 3.4.23")


@pytest.fixture
def both(request, daemons, proxies, old, reference):
    """etcd's v2 API, and two proxies whose cluster has a revision equal to its index."""
    theirs = Keys(daemons(etcd(old), "v2", flags=["--enable-v2"]).start().client_port)
    software = {"quorate": quorate(), "3.4": etcd(old), "3.5": etcd(reference)}[getattr(request, "param", "quorate")]
    member = daemons(software, "member").start()
    # etcd writes its version to the v2 store shortly after it has started.
    poll(lambda: "not_decided" not in str(theirs.raw("GET", "/version").body), "etcd has set its version")
    while member.client.revision() < theirs.get("/", quorum=True).index:
        member.client.put(b"other", b"")
    return theirs, [
        Keys(proxies([member.endpoint], "--v2-prefix", "/v2", mode="http", folder=name).start().port) for name in "ab"
    ]


def compare_sequence(both, seed, steps):
    theirs, ours = both
    print("seed", seed)
    choice, known, waits = random.Random(seed), [], []
    first = index = theirs.get("/").index
    with contextlib.ExitStack() as stack:
        for _ in range(steps):
            if choice.random() < 0.15:
                # From its history, etcd also reports the deletion of /a to a wait for /a.b.
                key = random_key(choice, known).replace("a.b", "a").replace("_h", "_")
                fields = {
                    "recursive": choice.random() < 0.5,
                    "waitIndex": choice.choice([0, 0, index + 3, choice.randint(first, index + 1)]),
                }
                pair = [
                    stack.enter_context(contextlib.closing(each.wait(key, **fields))) for each in (theirs, choice.choice(ours))
                ]
                assert [wait.response.getheader("x-etcd-index") for wait in pair] == [str(index)] * 2
                waits.append((key, fields, index, *pair))
                continue
            method, key, fields = random_request(choice, known, index)
            expected = theirs.send(method, key, **fields)
            assert comparable(choice.choice(ours).send(method, key, **fields)) == comparable(expected), (method, key, fields)
            index = max(index, expected.index)
            if expected.status == 201 and "node" in expected.body:
                known.append(expected.body["node"]["key"])
        assert comparable(ours[0].get("/", recursive=True)) == comparable(theirs.get("/", recursive=True))
        answered = [wait for wait in waits if wait[3].has_event()]
        assert len(answered) > len(waits) / 4
        for *what, expected, actual in answered:
            assert without_times(actual.next()) == without_times(expected.next()), what
        for *what, expected, actual in (wait for wait in waits if wait not in answered):
            assert not actual.has_event() or without_times(actual.next()) == without_times(expected.next()), what


@pytest.mark.variation(but="quorate")
@pytest.mark.parametrize("both", ["quorate", "3.4", "3.5"], indirect=True)
def test_random_requests(both):
    compare_sequence(both, 1, 900)


@pytest.mark.slow
@pytest.mark.parametrize("number", range(20))
def test_many_seeds(both, request, number):
    compare_sequence(both, request.config.getoption("--first-seed") + number, 900)


def test_unusual_requests(both):
    theirs, (ours, _) = both
    for request in [
        ("PUT", "/v2/keys/a?value=query", "value=body&value=second"),
        ("PUT", "/v2/keys/a?value=query", "value=body", "text/plain"),
        ("PUT", "/v2/keys/a", "value=1", "Application/X-WWW-Form-Urlencoded; charset=utf-8"),
        ("PUT", "/v2/keys/a", "value=%zz"),
        ("PUT", "/v2/keys/a", "value=%4"),
        ("PUT", "/v2/keys/a", "value=a;b"),
        ("PUT", "/v2/keys/a", "&&value=a=b+c&"),
        ("PUT", "/v2/keys/a+b%00%0A/", "value=%FF%00"),
        ("PUT", "/v2/keys/x%2Fy", "value=1"),
        ("PUT", "/v2/keys/a?wait=true", "value=1"),
        ("DELETE", "/v2/keys/x", "recursive=true"),
        ("PATCH", "/v2/keys/a"),
        ("GET", "/v2/keys//x/./y?sorted=1"),
        ("PUT", "/v2/keys/x/../b"),
        ("GET", "/v2/keys?recursive=true"),
        ("GET", "/v2/keys/a?wait=true&quorum=true"),
        ("GET", "/v2/keys/a?waitIndex=x"),
        ("GET", "/v2/keys/a?recursive"),
        ("GET", "/v2/keysx"),
        ("GET", "/v2/nothing"),
        ("GET", "/v2/members/1"),
        ("POST", "/v2/keys", "value=1"),
        ("PUT", "/v2/keys/a?prevIndex=18446744073709551615"),
        ("PUT", "/v2/keys/a?prevIndex=18446744073709551616"),
    ]:
        assert comparable(ours.raw(*request)) == comparable(theirs.raw(*request)), request


def test_expiry(both):
    def observe(keys):
        keys.put("/job", dir=True, ttl=3600)
        for key, fields in {"/job/sub/kept": {}, "/job/longer": {"ttl": 9000}, "/file": {"ttl": 3600}}.items():
            keys.put(key, value="1", **fields)
        keys.put("/job", dir=True, ttl=3600, prevExist=True, refresh=True)
        waits = [keys.wait("/file"), keys.wait("/job"), keys.wait("/job/sub/kept"), keys.wait("/job/sub", recursive=True)]
        everything = keys.wait("/", recursive=True, stream=True)
        seen = []
        for key in ("/file", "/job"):
            keys.put(key, ttl=1, prevExist=True, refresh=True)
            seen.append(everything.next())
        seen += [wait.next() for wait in waits]
        seen += [
            keys.get("/job/sub/kept").body,
            keys.get("/", recursive=True).body,
            keys.put("/job/new", value="2").body,
            everything.next(),
        ]
        seen.append(keys.get("/job", recursive=True).body)
        for wait in (*waits, everything):
            wait.close()
        return [without_times(each, indexes=False) for each in seen]

    theirs, (ours, _) = both
    expected = observe(theirs)
    assert [event["action"] for event in expected[:6]] == ["expire"] * 6
    assert observe(ours) == expected


def test_etcdctl(both, old):
    theirs, (ours, _) = both
    for words in [
        "set /a/b 1",
        "mk /a/b 2",
        "mk --in-order /queue job",
        "mkdir /d --ttl 9000",
        "updatedir /d --ttl 5000",
        "setdir /e",
        "update /a/b 3",
        "set /a/b 4 --swap-with-value 1",
        "set /a/b 4 --swap-with-value 3",
        "get /a/b",
        "get /a",
        "ls --recursive --sort -p /",
        "watch --after-index 4 --recursive /a",
        "rm /a/b --with-value 4",
        "rmdir /a",
        "rm --recursive /queue",
        "rm /none",
    ]:
        done = [
            run(old.etcdctl, f"--endpoints=http://127.0.0.1:{each.port}", *words.split(), env={"ETCDCTL_API": "2"})
            for each in (theirs, ours)
        ]
        assert len({(each.returncode, each.stdout, each.stderr) for each in done}) == 1, done
    for words, expected in [
        ("cluster-health", "cluster is healthy"),
        ("member list", f"clientURLs=http://127.0.0.1:{ours.port} isLeader=true"),
        ("member add other http://127.0.0.1:1", "quorate ctl member"),
        ("auth enable", "quorate ctl user"),
        ("user list", "quorate ctl user"),
    ]:
        done = run(old.etcdctl, f"--endpoints=http://127.0.0.1:{ours.port}", *words.split(), env={"ETCDCTL_API": "2"})
        assert expected in done.stdout + done.stderr, done
