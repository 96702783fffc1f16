"""Commands of `quorate ctl` that run for long, while members go away and roles change."""

import contextlib
import re
import signal
import socket
import subprocess
import threading

import pytest

from harness.cluster import Cluster
from harness.control import Operator
from harness.daemon import poll, quorate
from harness.link import Link
from harness.logins import LoginRelay


@pytest.fixture
def member(daemons, tmp_path, request):
    token_ttl = getattr(request, "param", "1h")
    (tmp_path / "secret").write_text("s" * 32)
    flags = ["--bcrypt-cost", "4", "--auth-token", f"jwt,sign-method=HS256,priv-key={tmp_path}/secret,ttl={token_ttl}"]
    return daemons(quorate("3.7"), "m", flags=flags).start()


@pytest.fixture
def ctl(member, tmp_path):
    with Operator(tmp_path, member.endpoint) as operator:
        yield operator


@pytest.fixture
def dead():
    """An endpoint that refuses connections, and that nobody else can take."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def enable_users(ctl):
    ctl("user", "add", "root:secret")
    ctl("auth", "enable")
    ctl.environment["ETCDCTL_USER"] = "root:secret"


def test_a_write_is_not_sent_to_a_member_that_has_said_nothing(member, tmp_path):
    """It would be done there when the member goes on, and once more where it is sent next."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        with Operator(tmp_path, f"127.0.0.1:{silent.getsockname()[1]},{member.endpoint}") as operator:
            operator("put", "the-key", "v", "--dial-timeout", "500ms")
        with silent.accept()[0] as connection:
            heard = b"".join(iter(lambda: connection.recv(4096), b""))
    assert heard.startswith(b"PRI * HTTP/2.0") and b"the-key" not in heard


@pytest.mark.slow
def test_a_slow_login_leaves_the_request_its_time(member, ctl):
    """The member's first frame, the login and the write take one round trip each."""
    enable_users(ctl)
    with Link(("127.0.0.1", member.client_port), round_trip=2) as link:
        flags = ["--endpoints", link.endpoint, "--dial-timeout", "5s", "--command-timeout", "5s"]
        assert ctl("put", "k", "v", *flags).stdout == "OK\n"


@pytest.mark.slow
@pytest.mark.parametrize("member", ["5s"], indirect=True)
@pytest.mark.parametrize("trouble", ["all are slow", "one hangs"])
def test_a_lock_outlives_a_login_of_over_a_third_of_its_ttl(member, ctl, trouble):
    enable_users(ctl)
    ended = threading.Event()

    @contextlib.contextmanager
    def delay(number):
        if number == 1 or (number > 1 and trouble == "all are slow"):
            ended.wait(3.5 if trouble == "all are slow" else None)
        yield

    with LoginRelay(member.endpoint, delay) as relay:
        relay.callback(ended.set)
        holder = ctl.begin("lock", "l", "--ttl", 9, "--endpoints", relay.endpoint).prints("l/")
        # The second renewal finds the token expired. Without a later one, the lease ends after 12 s.
        with pytest.raises(subprocess.TimeoutExpired):
            holder.process.wait(14)
        assert "l/" in ctl("get", "l/", "--prefix").stdout


@pytest.mark.slow
def test_repeated_logins_extend_a_request_by_one_timeout_at_most(member, ctl):
    enable_users(ctl)
    logins = []

    @contextlib.contextmanager
    def outdate(number):
        logins.append(number)
        yield
        ctl("role", "add", f"role-{number}")
        threading.Event().wait(1)

    with LoginRelay(member.endpoint, outdate) as relay:
        ctl("put", "k", "v", "--endpoints", relay.endpoint, "--command-timeout", "2s", code=1)
    assert 2 <= len(logins) <= 4


def test_a_lease_is_lost_when_nobody_renews_it_in_time(member, ctl):
    holder = ctl.begin("lock", "l", "--ttl", 3).prints("l/")
    keeper = ctl.begin("lease", "keep-alive", f"{member.client.grant(3):x}", "--command-timeout", "2s").prints("keepalived")
    member.process.send_signal(signal.SIGSTOP)
    assert "session expired" in holder.ends(1)
    keeper.ends(1)


@pytest.mark.slow
def test_a_lease_outlives_a_shorter_outage(member, ctl):
    holder = ctl.begin("lock", "l", "--ttl", 12).prints("l/")
    keeper = ctl.begin("lease", "keep-alive", f"{member.client.grant(12):x}", "--command-timeout", "1s").prints("keepalived")
    member.kill()
    # Longer than a renewal takes to fall due and to fail.
    with pytest.raises(subprocess.TimeoutExpired):
        keeper.process.wait(5.5)
    member.start()
    keeper.prints("keepalived", 2)
    holder.process.terminate()
    holder.ends()


def test_signed_tokens_are_renewed_when_roles_change(ctl):
    enable_users(ctl)
    holder = ctl.begin("lock", "l", "--ttl", 15).prints("l/")
    waiter = ctl.begin("lock", "l", "--ttl", 60, "echo", "mine")
    importing = ctl.begin("import", stdin=subprocess.PIPE, bufsize=0)
    importing.process.stdin.write(b"".join(b'{"key":"k%d","value":"v"}\n' % number for number in range(130)))
    poll(lambda: ctl("get", "k0").stdout and ctl("ls", "l/").stdout.count("l/") == 2, "all have logged in", 0.1)
    ctl("role", "add", "new")
    importing.process.stdin.close()
    assert "130 added" in importing.ends()
    lease, seen = holder.prints("\n").text.strip().removeprefix("l/"), []

    def is_renewed():
        seen.append(int(re.search(r"remaining\((\d+)s", ctl("lease", "timetolive", lease).stdout)[1]))
        return seen[-1] > min(seen)

    poll(is_renewed, seen, 0.3)
    assert waiter.text == ""
    holder.process.terminate()
    holder.ends()
    assert waiter.ends() == "mine\n"


@pytest.mark.parametrize("users", [False, True])
def test_streams_pass_over_a_dead_endpoint(member, ctl, dead, users):
    if users:
        enable_users(ctl)
    ctl.environment["ETCDCTL_ENDPOINTS"] = f"{dead},{member.endpoint}"
    ctl("put", "k", "v")
    assert ctl("get", "k", "--stream").stdout == "k\nv\n"
    assert dead in ctl("get", "k", "--stream", "--endpoints", dead, "--command-timeout", "200ms", code=2 if users else 1).stderr
    ctl.begin("watch", "-i", terminal=True).types("watch k --rev 1").prints("PUT")
    first = ctl.begin("elect", "e", "first")
    observer = ctl.begin("elect", "-l", "e").prints("first")
    first.prints("first")
    member.kill()
    member.spawn()
    ctl(*(["role", "add", "new"] if users else ["get", "k"]))
    first.process.terminate()
    ctl.begin("elect", "e", "second")
    observer.prints("second").process.terminate()
    assert observer.ends().count("first") == 1


def test_a_cluster_with_a_learner_is_defragmented_leader_last(daemons, reference, tmp_path):
    cluster = Cluster(daemons, [quorate()] * 2, reference, ["--strict-reconfig-check=false"]).start()
    voters = sorted(cluster.members, key=cluster.id)
    learner = cluster.add(quorate(), learner=True)
    poll(lambda: learner.client_url in cluster.ctl("member", "list", member=voters[0]), "the learner has started", 0.1)
    # The list of members has this one first.
    cluster.lead(voters[0])
    *others, last = re.findall(r"\[(.*)\]", Operator(tmp_path, voters[0].endpoint)("defrag", "--cluster").stdout)
    assert (set(others), last) == ({voters[1].client_url, learner.client_url}, voters[0].client_url)
