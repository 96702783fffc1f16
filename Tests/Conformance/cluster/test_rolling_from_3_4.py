"""A running cluster of etcd 3.4, as Debian 12 ships it, becomes one of Quorate, one member after another; until the last it can go back."""

import itertools
import json
import signal
import threading

import grpc
import pytest

from harness import releases, web
from harness.client import Client, Outcome, operation, put_request, txn_request
from harness.cluster import Cluster, Load, write
from harness.daemon import Software, etcd, poll, quorate
from harness.deployment import run
from harness.protobuf import embedded, message
from harness.timing import DEADLINE, QUICK

ROOT, ALICE = ("root", "secret"), ("alice", "hidden")
#: What a log of 3.4 keeps behind a snapshot; no flag changes it.
KEPT_BY_34 = 5000
KEPT_BY_OURS = 100
SNAPSHOT_COUNT = 500


class UserClient(Client):
    """Asks as root once authentication is on, and logs in again where a member has forgotten the token, as etcd's client does."""

    def call(self, method, request, timeout=None):
        for last in (False, True):
            try:
                return super().call(method, request, timeout)
            except grpc.RpcError as error:
                if last or not any(word in error.details() for word in ("user name is empty", "invalid auth token", "revision in header is old")):
                    raise
            self.metadata = []
            self.metadata = [("token", self.log_in(*ROOT))]
        raise AssertionError("unreachable")


def ours():
    """Keeps few entries for those that are behind."""
    software = quorate("auto")
    software.own_flags += ["--experimental-snapshot-catchup-entries", str(KEPT_BY_OURS)]
    return software


@pytest.fixture
def upgrade(daemons, reference):
    """A cluster of three members of etcd 3.4 under constant writes."""
    release = releases.newest("3.4")
    if release is None:
        pytest.skip("no etcd 3.4 in ETCD_REFERENCE_DIR")
    made = Upgrade(daemons, release, reference)
    yield made
    made.load.stop()


class Upgrade:
    def __init__(self, daemons, release, reference):
        # The log that later releases write.
        self.old = Software("etcd-" + release.version, [release.etcd], ["--logger", "zap"], release=release)
        # etcd 3.4 has no pre-vote by default, so a member that campaigned at its start would depose the leader.
        flags = ["--snapshot-count", str(SNAPSHOT_COUNT), "--bcrypt-cost", "4", "--initial-election-tick-advance=false"]
        self.cluster = Cluster(daemons, [self.old] * 3, reference, flags)
        for each in self.cluster.members:
            each.connect = lambda timeout=DEADLINE, each=each: UserClient(each.endpoint, timeout)
        self.cluster.start()
        self.await_version("3.4.0")
        self.lease = self.cluster[0].client.grant(600)
        self.cluster[0].client.put(b"leased", b"1", lease=self.lease)
        #: Of users, by name.
        self.passwords = {}
        self.load = Load(self.cluster, b"load", timeout=1)
        self.load.start()

    def versions(self):
        return {json.loads(web.request(each.client_port, "/version").body)["etcdcluster"] for each in self.cluster.running}

    def await_version(self, version):
        poll(lambda: self.versions() == {version}, lambda: f"version {version}: {self.versions()}", 0.2)

    def go_on(self):
        before = len(self.load.acknowledged)
        poll(lambda: len(self.load.acknowledged) > before + 20, "writes go on")

    def move(self, member, software):
        member.become(software).start()
        self.go_on()

    def leave_behind(self, behind):
        """Under the load, a member is down until no other has the entries that it lacks."""
        behind.stop()
        before = len(behind.log_text())
        leader = self.cluster.leader()
        # Logs in, which requests that are sent together do not.
        leader.client.get(b"leased")
        # An election may come in between, so the longest log counts.
        kept = max(KEPT_BY_34 if each.software.release else KEPT_BY_OURS for each in self.cluster.running)
        write(leader, kept + 2 * SNAPSHOT_COUNT)
        behind.start()
        poll(lambda: "applied snapshot" in behind.log_text(before), lambda: f"a snapshot comes:\n{behind.log_tail()}")
        self.go_on()

    def restart_all(self):
        for each in self.cluster.stop().members:
            each.timing = QUICK
        self.cluster.start()

    # Users

    def enable_users(self):
        """Alice may read and write from m to n."""
        for user, password in (ROOT, ALICE):
            self.add_user(self.cluster[0], user, password)
        client = self.cluster[0].client
        client.call("Auth/RoleAdd", message((1, "writer")))
        client.call("Auth/RoleGrantPermission", message((1, "writer")) + embedded(2, message((1, 2), (2, b"m"), (3, b"n"))))
        client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
        client.call("Auth/UserGrantRole", message((1, "alice"), (2, "writer")))
        client.call("Auth/AuthEnable", b"")
        self.cluster.words = ["--user", ":".join(ROOT)]

    def add_user(self, member, user, password):
        member.client.call("Auth/UserAdd", message((1, user), (2, password)))
        self.passwords[user] = password

    def change_password(self, member, user, password):
        member.client.call("Auth/UserChangePassword", message((1, user), (2, password)))
        self.passwords[user] = password

    def check_users(self, tokens=True):
        """Every member knows the same users by the same passwords, and whose a token is that another one issued."""
        members = self.cluster.running
        lists = [(self.cluster.ctl("user", "list", member=each), self.cluster.ctl("role", "get", "writer", member=each)) for each in members]
        assert len(set(lists)) == 1, lists
        for issuer in members:
            for user, password in self.passwords.items():
                with Client(issuer.endpoint) as client:
                    token = client.log_in(user, password)
                    wrong = client.outcome("Auth/Authenticate", message((1, user), (2, password + "x")))
                    empty = client.outcome("Auth/Authenticate", message((1, user)))
                assert isinstance(wrong, Outcome) and isinstance(empty, Outcome)
            for other in members if tokens else []:
                with Client(other.endpoint, metadata=[("token", token)]) as client:
                    answer = poll(lambda client=client: self.known(client, b"outside"), "the token is known", 0.05)
                    assert answer.code == "PERMISSION_DENIED", (issuer, other, answer)

    @staticmethod
    def known(client, key):
        """What a write outside of alice's keys is answered; nothing while the member has not heard of the token."""
        answer = client.outcome("KV/Put", put_request(key, b"1"))
        assert isinstance(answer, Outcome), answer
        return answer if "token" not in answer.text else None

    def check(self):
        self.go_on()
        self.load.stop()
        for each in self.cluster.settle().members:
            self.load.check(each)
            assert each.client.lease(self.lease)["granted_ttl"] == 600
        assert len(self.cluster.member_lists()) == 3
        if self.passwords:
            self.check_users()

    def finish(self, version):
        self.await_version(version)
        self.check()
        self.restart_all()
        for each in self.cluster.settle().members:
            self.load.check(each)
        if self.passwords:
            self.check_users()


@pytest.mark.parametrize("leads", ["old", pytest.param("new", marks=pytest.mark.slow)])
def test_a_cluster_moves_member_by_member(upgrade, leads):
    cluster = upgrade.cluster
    for count, member in enumerate(cluster.members):
        upgrade.move(member, ours())
        if count < 2:
            assert upgrade.versions() == {"3.4.0"}
            cluster.lead(cluster[2 if leads == "old" else 0])
            upgrade.go_on()
    upgrade.finish("3.5.0")


@pytest.mark.slow
@pytest.mark.parametrize("to", ["etcd", "quorate"])
def test_no_more_writes_fail_than_in_an_upgrade_of_etcd(upgrade, reference, to):
    """Of a client that knows all members, only the write fails that is under way when one stops or the leader changes."""
    cluster = upgrade.cluster
    upgrade.load.stop()
    outcomes = []
    finished = threading.Event()
    endpoints = ",".join(each.endpoint for each in cluster.members)

    def write_on():
        while not finished.is_set():
            outcomes.append(run(reference.etcdctl, "--endpoints", endpoints, "put", "counted", "v"))

    term = cluster[0].client.status()["raft_term"]
    writer = threading.Thread(target=write_on)
    writer.start()
    try:
        for member in cluster.members:
            member.become(ours() if to == "quorate" else etcd(reference)).start()
            wanted = len(outcomes) + 20
            poll(lambda wanted=wanted: len(outcomes) > wanted, "writes go on")
        upgrade.await_version("3.5.0")
    finally:
        finished.set()
        writer.join()
    failed = [each.stderr for each in outcomes if each.returncode]
    elections = cluster[0].client.status()["raft_term"] - term
    assert len(failed) <= len(cluster.members) + min(elections, len(cluster.members)), failed


@pytest.mark.variation
def test_users_move_with_it(upgrade):
    """Passwords are set at members of either kind, whoever leads."""
    cluster = upgrade.cluster
    upgrade.enable_users()
    for count, member in enumerate(cluster.members):
        upgrade.move(member, ours())
        cluster.lead(cluster[count])
        upgrade.add_user(member, f"ours{count}", f"a{count}")
        upgrade.add_user(cluster[2], f"theirs{count}", f"b{count}")
        upgrade.change_password(cluster[2 - count], "alice", f"c{count}")
        upgrade.check_users()
    upgrade.finish("3.5.0")


@pytest.mark.variation
def test_members_left_behind_get_a_snapshot(upgrade):
    """From either kind, to either kind."""
    cluster = upgrade.cluster
    upgrade.move(cluster[0], ours())
    upgrade.load.stop()
    cluster.leave_behind(cluster[1], cluster[0])
    cluster.leave_behind(cluster[0], cluster[1], count=KEPT_BY_34 + 1500)
    upgrade.restart_all()
    cluster.settle()
    assert len(cluster.member_lists()) == 3 and upgrade.versions() == {"3.4.0"}


def test_the_way_back(upgrade):
    cluster = upgrade.cluster
    upgrade.enable_users()
    for member in cluster.members[:2]:
        upgrade.move(member, ours())
    cluster.lead(cluster[0])
    upgrade.change_password(cluster[0], "alice", "again")
    for member in cluster.members[:2]:
        upgrade.move(member, upgrade.old)
    upgrade.finish("3.4.0")


@pytest.mark.slow
@pytest.mark.parametrize("order", [*itertools.permutations(range(3))])
@pytest.mark.parametrize("leader", range(3))
@pytest.mark.parametrize("route", ["straight", "over 3.5"])
def test_every_order_of_members(upgrade, reference, order, leader, route):
    """One member leads whenever it can; with users, and a member that is left behind until it needs a snapshot."""
    cluster = upgrade.cluster
    upgrade.enable_users()
    for software in [etcd(reference), ours()] if route == "over 3.5" else [ours()]:
        for at in order:
            upgrade.move(cluster[at], software)
            cluster.lead(cluster[leader])
            # Below the version 3.5 etcd 3.5 keeps new passwords from members of 3.4, and they do not know each other's tokens.
            if software.release is None:
                upgrade.change_password(cluster[at], "alice", f"p{at}")
            # The second has one of either kind beside it. The one that is left behind is of either kind too, and never the leader.
            if software.release is None and at == order[1]:
                upgrade.leave_behind(cluster[(leader + 1) % 3])
            upgrade.check_users(tokens=software.release is None)
        # Until the leader has raised the version, Quorate issues tokens in the form of 3.4.
        upgrade.await_version("3.5.0")
    upgrade.finish("3.5.0")


@pytest.mark.variation
def test_a_transaction_that_only_3_4_lets_pass(upgrade):
    """3.4 does not look into nested transactions. While its members may be there the others do neither, or they would part."""
    cluster = upgrade.cluster
    upgrade.enable_users()
    upgrade.move(cluster[0], ours())
    nested = txn_request(success=[operation(txn=txn_request(success=[operation(put=put_request(b"x", b"1"))]))])
    answers = []
    for member in cluster.members[:2]:
        with Client(member.endpoint) as client:
            answers.append(client.as_user(*ALICE).outcome("KV/Txn", nested))
    assert isinstance(answers[0], Outcome) and isinstance(answers[1], bytes), answers
    upgrade.check()
    assert cluster[0].client.get(b"x") == b"1"


@pytest.mark.variation
def test_data_is_compared_with_3_4(upgrade):
    """Its hashes are counted otherwise around the compacted revision. Whoever leads, nobody is accused."""
    cluster = upgrade.cluster
    for each in cluster.members:
        each.flags += ["--experimental-corrupt-check-time", "1s"]
    upgrade.move(cluster[0], ours())
    upgrade.move(cluster[1], upgrade.old)
    client = cluster[0].client
    for leader in cluster.members[:2]:
        cluster.lead(leader)
        before = len(leader.log_text())
        client.put(b"gone", b"1")
        client.call("KV/DeleteRange", message((1, b"gone")))
        client.compact(client.range(b"gone")["header"]["revision"])
        words = "finished peer corruption check" if leader is cluster[1] else "successfully checked hash on whole cluster"
        poll(lambda leader=leader, before=before, words=words: leader.log_text(before).count(words) >= 2, f"{leader.software} compares", 0.2)
        assert cluster.ctl("alarm", "list") == ""
    upgrade.check()


def test_writes_through_the_v2_api(upgrade):
    """They end no member that does not keep them."""
    cluster = upgrade.cluster
    cluster[2].flags += ["--enable-v2"]
    upgrade.move(cluster[2], upgrade.old)
    upgrade.move(cluster[0], ours())
    form = {"Content-Type": "application/x-www-form-urlencoded"}
    assert web.request(cluster[2].client_port, "/v2/keys/a", "PUT", "value=1", form).status == 201
    poll(lambda: "skipped a write through the v2 API" in cluster[0].log_text(), "the log tells of it")
    assert "1 write through the v2 API SKIPPED" in cluster.ctl("endpoint", "status", "-w", "json", member=cluster[0])
    for sent in (signal.SIGKILL, signal.SIGTERM):
        cluster[0].stop(sent)
        cluster[0].start()
        upgrade.go_on()
    upgrade.check()


@pytest.mark.variation
def test_members_change_on_the_way(upgrade):
    """Quorate joins members of 3.4 as a learner, leads, and takes the place of one."""
    cluster = upgrade.cluster
    joined = cluster.add(ours(), learner=True)
    poll(lambda: cluster.is_serving(joined), "the learner serves")
    poll(lambda: cluster.tries("member", "promote", f"{cluster.id(joined):x}"), "the learner is promoted", 0.2)
    joined.wait_ready()
    cluster.lead(joined)
    gone = cluster[0]
    cluster.remove(gone)
    gone.wait_exit()
    upgrade.check()
