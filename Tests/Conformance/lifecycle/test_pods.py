"""--stateful-set-size-file, with processes in place of pods and directories in place of volumes."""

import json
import shutil

import pytest
import yaml

from harness import web
from harness.daemon import free_ports, poll
from harness.damage import flip_entry
from harness.hosts import Host, run
from harness.timing import DEADLINE, QUICK


class Pod(Host):
    def __init__(self, folder, ordinal):
        super().__init__(folder / f"set-{ordinal}", f"set-{ordinal}", "127.0.0.1")
        self.folder.mkdir()
        self.data = self.folder / "data"
        self.peer_url = f"http://127.0.0.1:{self.peer_port}"

    def ctl(self, *words, code=0):
        return run("ctl", "--endpoints", self.endpoint, f"--command-timeout={DEADLINE}s", *words, code=code)

    def probe(self, path="/readyz"):
        try:
            reply = web.request(self.client_port, path)
        except OSError as error:
            return 0, str(error)
        return reply.status, reply.text

    def await_reason(self, reason):
        poll(lambda: reason in self.probe()[1] and reason in self.log_text(), self.log_text, 0.1)
        assert (self.probe()[0], self.probe("/livez")[0]) == (503, 200)

    def report(self):
        return json.loads(web.request(self.peer_port, "/quorate/pod").body)

    def lose_volume(self):
        self.kill()
        shutil.rmtree(self.data)

    def old_data(self):
        return sorted(path.name for path in self.data.glob("member.*"))


class StatefulSet(list):
    def __init__(self, folder):
        super().__init__(Pod(folder, ordinal) for ordinal in range(5))
        self.size_file = folder / "size"
        for pod in self:
            settings = {
                "name": pod.name,
                "data-dir": str(pod.data),
                "listen-client-urls": f"http://{pod.endpoint}",
                "advertise-client-urls": f"http://{pod.endpoint}",
                "listen-peer-urls": pod.peer_url,
                "initial-advertise-peer-urls": pod.peer_url,
                "initial-cluster": ",".join(f"{each.name}={each.peer_url}" for each in self),
                "stateful-set-size-file": str(self.size_file),
                "max-learners": 4,
            }
            (pod.folder / "member.yaml").write_text(yaml.safe_dump(settings))

    def use_quick_elections(self):
        for pod in self:
            pod.timing = QUICK

    def set_size(self, text):
        self.size_file.with_suffix(".new").write_text(f"{text}\n")
        self.size_file.with_suffix(".new").replace(self.size_file)

    def scale(self, replicas):
        for pod in self[replicas:]:
            if pod.process:
                pod.process.terminate()
                pod.process.wait(DEADLINE)
        for pod in self[:replicas]:
            if not pod.process or pod.process.poll() is not None:
                pod.spawn()

    def resize(self, size, replicas=None):
        """Returns the members' IDs once exactly these pods are ready voters."""
        self.set_size(size)
        self.scale(replicas or size)
        pods = self[:size]

        def ids():
            if any(pod.probe("/podz")[0] != 200 for pod in pods):
                return None
            reports = [pod.report() for pod in pods]
            own = [int(report["member"], 16) for report in reports]
            lists = [[each["id"] for each in report["members"] if not each.get("isLearner")] for report in reports]
            return own if all(members == sorted(own) for members in lists) else None

        return poll(ids, lambda: "\n".join(pod.log_text()[-3000:] for pod in pods), 0.1)


@pytest.fixture
def pods(tmp_path):
    made = StatefulSet(tmp_path)
    yield made
    for pod in made:
        pod.kill()


def value(pod, *flags):
    return pod.ctl("get", "key", "--print-value-only", *flags).stdout.strip()


def test_a_lost_volume_is_replaced_although_authentication_is_enabled(pods):
    pods.use_quick_elections()
    pods.set_size(3)
    pods.scale(2)
    pods[0].await_reason("no response from set-2, which may have data")
    before = pods.resize(3)
    pods[0].ctl("put", "key", "kept")
    pods[0].ctl("user", "add", "root:secret")
    pods[0].ctl("auth", "enable")

    pods[0].lose_volume()
    after = pods.resize(3)
    assert after[0] not in before and after[1:] == before[1:]

    pods.set_size(0)
    pods.scale(0)
    assert pods.resize(3) == after
    assert value(pods[0], "--user", "root:secret") == "kept"


def test_a_damaged_wal_is_replaced_once_a_day_and_its_files_are_deleted_on_request(pods):
    pods.use_quick_elections()
    before, pod = pods.resize(3), pods[1]

    def damage(text):
        for each in text, "later", "kept":
            pod.ctl("put", "key", each)
        pod.kill()
        flip_entry(pod.data / "member/wal", text.encode())

    damage("first damage")
    after = pods.resize(3)
    assert after[1] not in before and after[::2] == before[::2] and value(pod) == "kept"
    poll(lambda: not (pod.data / "member/replacement.json").exists(), pod.log_text)
    assert f"wal.damaged-{before[1]:x}" in run("repair", "--delete-old-data", "--data-dir", pod.data).stdout
    assert not list(pod.data.rglob("*damaged*"))

    damage("second damage")
    assert pod.spawn().wait(DEADLINE) == 65 and "within 24 hours" in pod.log_text()


@pytest.mark.variation
@pytest.mark.parametrize("case", ["removed", "removed, without an ID in the WAL", "no page file"])
def test_a_damaged_pod_heals_although_it_cannot_ask_as_itself(pods, case):
    pods.use_quick_elections()
    before, pod = pods.resize(3), pods[1]
    for each in "damage", "later", "kept":
        pod.ctl("put", "key", each)
    poll(lambda: b"kept" in (pod.data / "member/snap/db").read_bytes(), "the page file is committed")
    pod.kill()
    flip_entry(pod.data / "member/wal", b"damage")
    if "without an ID" in case:
        with min(pod.data.glob("member/wal/*.wal")).open("r+b") as segment:
            segment.write(bytes(4096))
    if case.startswith("removed"):
        poll(lambda: pods[0].ctl("member", "remove", f"{before[1]:x}", code=None).returncode == 0, pods[0].log_text, 0.1)
    else:
        (pod.data / "member/snap/db").write_bytes(b"x" * 65536)
    assert pods.resize(3)[1] not in before and value(pod) == "kept"


@pytest.mark.variation
def test_a_pod_keeps_its_damaged_member_if_auto_replace_is_off(pods):
    pods.use_quick_elections()
    pods[1].configure("auto-replace: false")
    before = pods.resize(3)
    for each in "damage", "later", "last":
        pods[1].ctl("put", "key", each)
    pods[1].kill()
    flip_entry(pods[1].data / "member/wal", b"damage")
    assert pods[1].spawn().wait(DEADLINE) == 65
    assert sorted(each["id"] for each in pods[0].report()["members"]) == sorted(before)


def test_members_follow_the_size_and_leftover_volumes_are_set_aside(pods):
    pods.use_quick_elections()
    first = pods.resize(3)
    pods[0].ctl("put", "key", "kept")
    grown = pods.resize(5)
    assert pods.resize(3) == first == grown[:3]
    assert pods.resize(4)[3] not in grown
    assert pods[3].old_data() == ["member.removed"] and value(pods[3]) == "kept"

    assert pods.resize(2, replicas=4) == first[:2]
    pods[2].await_reason("this pod is not needed, because the size is 2")
    pods.set_size("two")
    poll(lambda: "cannot read the size" in pods[0].log_text(), pods[0].log_text)
    assert value(pods[0]) == "kept"


@pytest.mark.variation
def test_pods_wait_for_a_recovery_when_most_volumes_are_lost(pods):
    pods.use_quick_elections()
    pods.resize(3)
    pods[2].ctl("put", "key", "kept")
    pods[0].lose_volume()
    pods[1].kill()
    detached = pods[1].data.rename(pods[1].folder / "detached")
    pods.scale(3)
    pods[0].await_reason("the members with data have no quorum: set-2")
    pods[2].await_reason("set-0 has lost its volume; set-1 has lost its volume")

    pods[1].lose_volume()
    pods[2]("recover", "--lost", "set-0,set-1", "--yes")
    detached.rename(pods[1].data)

    # This volume's member learns of the recovery and exits, and a kubelet would start it again.
    # If set-0 already serves the new cluster, it sets its data aside without exiting.
    returned = pods[1].spawn()
    poll(lambda: returned.poll() == 76 or pods[1].old_data(), pods[1].log_text, 0.1)
    pods.resize(3)
    assert value(pods[0]) == "kept" and pods[1].old_data()[0].startswith("member.cluster-")


def test_a_volume_of_another_installation_is_kept(pods):
    pods.use_quick_elections()
    pods.resize(2)
    pods[0].ctl("put", "key", "old")
    cluster = pods[1].report()["cluster"]
    pods.scale(0)
    pods[0].lose_volume()
    pods.resize(1)
    pods.resize(2)
    assert value(pods[1]) == "" and b"old" in (pods[1].data / f"member.cluster-{cluster}/snap/db").read_bytes()


@pytest.mark.parametrize(
    ("size", "flags", "message"),
    [
        ("3", [], "expected one number from 0 to 2"),
        ("", [], "expected one number from 0 to 2"),
        (None, [], "No such file"),
        ("1", ["--initial-cluster", "a-0=http://127.0.0.1:1,a-2=http://127.0.0.1:2"], "must name every possible pod"),
        ("1", ["--wal-dir", "wal"], "cannot be combined with --wal-dir"),
        ("1", ["--force-new-cluster"], "cannot be combined with --force-new-cluster"),
        ("1", ["--require-auth"], "needs --client-cert-auth"),
        ("1", ["--require-auth", "--stateful-set-size-file="], "need --stateful-set-size-file"),
    ],
)
def test_bad_settings_are_named(tmp_path, size, flags, message):
    if size is not None:
        (tmp_path / "size").write_text(size)
    client, peer, other = (f"http://127.0.0.1:{port}" for port in free_ports(3))
    words = ["--name", "a-0", "--data-dir", tmp_path / "data", "--stateful-set-size-file", tmp_path / "size"]
    words += ["--listen-client-urls", client, "--advertise-client-urls", client, "--listen-peer-urls", peer]
    assert message in run("member", *words, "--initial-cluster", f"a-0={peer},a-1={other}", *flags, code=1).stderr
    assert not (tmp_path / "data").exists()


def test_a_volume_without_its_log_is_neither_used_nor_emptied(pods):
    pods.use_quick_elections()
    pods.resize(1)
    pods.scale(0)
    shutil.rmtree(pods[0].data / "member/wal")
    assert pods[0].spawn().wait(DEADLINE) == 1
    assert "has files, but no WAL" in pods[0].log_text() and (pods[0].data / "member/snap/db").exists()


def test_only_an_empty_pod_depends_on_the_bootstrap_file(pods, tmp_path):
    pods.use_quick_elections()
    file = tmp_path / "bootstrap"
    with (pods[0].folder / "member.yaml").open("a") as settings:
        settings.write(f"stateful-set-bootstrap-file: {file}\n")
    pods.set_size(1)
    pods.scale(1)
    pods[0].await_reason("No such file")
    for text, reason in [('{"recrod": "a"}', "unknown key recrod"), ('{"record": "a"}', "record requires namespace")]:
        file.write_text(text)
        pods[0].await_reason(reason)
    file.write_text("\ufeff{}\r\n")
    members = pods.resize(1)
    pods.scale(0)
    file.unlink()
    assert pods.resize(1) == members
