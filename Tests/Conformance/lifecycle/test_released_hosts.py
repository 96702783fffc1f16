"""Hosts that released versions set up start from their files, and their certificates, tokens and records keep their meaning."""

import json
import pathlib
from concurrent.futures import ThreadPoolExecutor

import pytest
import yaml

from harness.daemon import poll
from harness.hosts import Host, Hosts, Result, run
from harness.namespaces import private_network
from harness.peers import reimage
from harness.released_files import ctl, damage_reports, expected, unpack
from harness.timing import AS_SHIPPED, ATTEMPT_FLAGS, DEADLINE
from harness.v2 import Keys

PEERS = "127.0.0.11,127.0.0.12,127.0.0.13"
PROXY_PORT = 23790
SUPERSEDED = 76
FIRST_V2 = "2c676be2/v2-and-backup"


class ReleasedHosts(Hosts):
    """The hosts have the names, addresses and ports that the archives contain."""

    def unpack(self, name: str) -> list[Host]:
        """Returns the hosts a to d. Those that the archive lacks are empty."""
        self.environment = unpack(name, self.folder)
        return [self._add(host, f"127.0.0.{number}", 2379) for number, host in enumerate("abcd", 11)]

    def worker(self, name: str = "worker", port: int = PROXY_PORT) -> Host:
        return self._add(name, "127.0.0.1", port)

    def _add(self, name: str, address: str, client_port: int) -> Host:
        host = Host(self.folder / name, name, address)
        host.client_port, host.peer_port, host.environment, host.timing = client_port, 2380, self.environment, AS_SHIPPED
        self.all.append(host)
        return host


@pytest.fixture
def released(tmp_path):
    with private_network(), ReleasedHosts(tmp_path) as made:
        yield made


def start(*members: Host) -> None:
    """Starts them together, because none is ready without a quorum."""
    with ThreadPoolExecutor(len(members)) as pool:
        list(pool.map(Host.start, members))


def read_as(certificate: pathlib.Path, member: Host, *flags: str, code: int | None = 0) -> Result:
    files = [f"--{flag}={certificate / name}.pem" for flag, name in (("cacert", "ca"), ("cert", "cert"), ("key", "key"))]
    return ctl(f"https://{member.endpoint}", *files, *flags, "get", "kept", code=code, env=member.environment)


def await_proxy(worker: Host) -> None:
    worker.start("proxy")
    poll(lambda: ctl(worker.endpoint, *ATTEMPT_FLAGS, "get", "kept", code=None).stdout == "kept\nyes\n", worker.log_text, 0.1)


def await_data(member: Host) -> None:
    """A new member is a learner at first, which serves only serializable reads."""
    poll(lambda: member.ctl("get", "kept", "--consistency=s").stdout == "kept\nyes\n", member.log_text, 0.1)


def serve_v2(released: ReleasedHosts, archive: str) -> Keys:
    *members, _ = released.unpack(archive)
    start(*members)
    await_proxy(released.worker())
    return Keys(PROXY_PORT)


def with_rounded_ttls(body: object) -> object:
    """`ttl` counts down while a test runs. `expiration` stays exact."""
    if isinstance(body, list):
        return [with_rounded_ttls(each) for each in body]
    if isinstance(body, dict):
        return {name: round(value, -4) if name == "ttl" else with_rounded_ttls(value) for name, value in body.items()}
    return body


def record(host: Host) -> dict:
    return json.loads((host.pki / "cluster.json").read_text())


def member_ids(host: Host) -> dict[str, str]:
    return {each["name"]: f"{each['ID']:x}" for each in json.loads(host.ctl("member", "list", "-w", "json").stdout)["members"]}


def assert_nothing_was_corrupt(*members: Host) -> None:
    assert not damage_reports("".join(host.log_text() for host in members))


@pytest.mark.parametrize("commit", ["6b7ee50", "ade6441", "2c676be2", "17511365", "95a279df"])
def test_a_released_cluster_serves_its_proxy_and_client_and_accepts_its_token(released, tmp_path, commit):
    *members, _ = released.unpack(f"{commit}/cluster")
    first = members[0]
    invitations = [json.loads(file.read_text()) for file in (first.pki / "invitations").iterdir()]
    records = {host: record(host) for host in members if (host.pki / "cluster.json").exists()}
    start(*members)
    first.await_members(*members)
    assert member_ids(first).items() > {each["name"]: each["member"] for each in invitations}.items()
    for host in members:
        assert read_as(tmp_path / "app", host).stdout == "kept\nyes\n"
    await_proxy(released.worker())

    late = released.worker("late", PROXY_PORT + 1)
    late.join((tmp_path / "proxy.token").read_text().strip())
    await_proxy(late)
    first.backup("create")

    for host, stored in records.items():
        assert record(host).items() >= stored.items()
    assert_nothing_was_corrupt(*members)


@pytest.mark.parametrize("commit", ["6b7ee50", "17511365"])
def test_a_new_member_gets_the_cas_and_shared_settings_of_a_released_cluster(released, commit):
    *members, new = released.unpack(f"{commit}/cluster")
    start(*members)
    new.join(members[0].invite())
    await_data(new.start())
    old_settings, new_settings = (yaml.safe_load((host.folder / "member.yaml").read_text()) for host in (members[0], new))
    for name in "certificate-lifetime", "max-learners", "nospace-auto-compact", "auto-replace":
        assert new_settings.get(name) == old_settings.get(name), name


def test_released_secrets_admit_a_worker_and_a_reimaged_member(released, tmp_path):
    *members, _ = released.unpack("95a279df/peers")
    start(*members)
    await_proxy(released.worker())
    late = released.worker("late", PROXY_PORT + 1)
    late("join", *late.flags, "--peers", PEERS, "--secret-file", tmp_path / "workers.secret")
    await_proxy(late)
    assert_nothing_was_corrupt(*members)

    init = ["--peers", PEERS, "--secret-file", tmp_path / "members.secret", "-w", "json"]
    assert not json.loads(members[0].init(*init).stdout)["changed"]
    reimage(members[2])
    members[2].init(*init)
    await_data(members[2].start())


def test_a_released_promise_binds_its_hosts_and_the_bootstrap_resumes(released, tmp_path):
    *members, _ = released.unpack("95a279df/promised")
    secret = ["--secret-file", tmp_path / "members.secret"]
    assert "has promised to form a cluster" in members[1].init("--peers", members[1].address, *secret, code=1).stderr

    def resume(host: Host) -> None:
        host.init("--peers", PEERS, *secret, "--timeout", f"{DEADLINE}s")
        host.start()

    with ThreadPoolExecutor(len(members)) as pool:
        list(pool.map(resume, members))
    members[0].await_members(*members)


def test_released_v2_keys_keep_their_values_indexes_and_ttls(released):
    keys = serve_v2(released, "95a279df/peers")
    assert keys.contents("/app") == {
        "/app/empty": None,
        "/app/lock": "held",
        "/app/plain": "one",
        "/app/queue": None,
        "/app/queue/00000000000000000011": "first",
        "/app/queue/00000000000000000012": "second",
        "/app/session": None,
        "/app/session/id": "7",
        "/app/swapped": "new",
    }
    assert keys.get("/app/_hidden").body["node"]["value"] == "unlisted"
    assert keys.get("/app/lock").body["node"]["expiration"] == "2029-11-15T18:52:48.116000000Z"
    assert keys.get("/app/session").body["node"]["expiration"] == "2029-07-23T01:06:08.137000000Z"
    swap = keys.get("/app/swapped", wait="true", waitIndex=5).body
    assert (swap["action"], swap["node"]["createdIndex"], swap["prevNode"]["value"]) == ("compareAndSwap", 4, "old")


def test_the_first_v2_keys_and_their_history_give_the_responses_of_their_release(released):
    keys = serve_v2(released, FIRST_V2)
    for target, body in expected(FIRST_V2).items():
        assert with_rounded_ttls(keys.raw("GET", f"/v2/keys{target}").body) == with_rounded_ttls(body), target
    assert_nothing_was_corrupt(*released.all)


@pytest.mark.parametrize("archive", [FIRST_V2, "95a279df/peers"])
def test_released_v2_keys_can_be_refreshed_swapped_and_appended_to(released, archive):
    keys = serve_v2(released, archive)
    lock, contents = keys.get("/app/lock").body["node"], keys.contents("/app")
    assert keys.send("PUT", "/app/lock", value="taken", ttl=9000, prevExist=False).code == 105
    assert keys.send("PUT", "/app/lock", value="taken", ttl=9000, prevValue="other").code == 101

    refresh = keys.put("/app/lock", ttl=5000, refresh=True, prevIndex=lock["modifiedIndex"])
    assert with_rounded_ttls(refresh.body["prevNode"]) == with_rounded_ttls(lock)
    assert 4000 < keys.get("/app/lock").body["node"]["ttl"] <= 5000
    keys.put("/app/lock", value="taken", ttl=9000, prevValue="held")
    swap = keys.get("/app/lock", wait=True, waitIndex=lock["modifiedIndex"] + 1).body
    assert (swap["action"], swap["node"]["createdIndex"]) == ("compareAndSwap", lock["createdIndex"])

    keys.put("/app/session", dir=True, ttl=5000, refresh=True, prevExist=True)
    assert 4000 < keys.get("/app/session").body["node"]["ttl"] <= 5000
    appended = keys.send("POST", "/app/queue", value="third").body["node"]["key"]
    assert keys.get("/app/queue").body["node"]["nodes"][-1]["key"] == appended
    assert keys.contents("/app") == contents | {"/app/lock": "taken", appended: "third"}


def test_a_released_token_file_resumes_a_replacement_and_an_unused_token_admits_a_member(released, tmp_path):
    first, second, empty, successor = released.unpack("95a279df/replacing")
    used, unused = ((tmp_path / f"{name}.token").read_text().strip() for name in ("used", "unused"))
    start(first, second)
    assert "already used by d" in empty.join(used, code=1).stderr
    # Only the token's file links the learner's ID to its name.
    assert "already named d" in empty("join", unused, "--name", "d", "--address", empty.address, code=1).stderr
    successor.join(used, "--replace", "c")
    successor.start().await_members(first, second, successor)
    assert member_ids(first)["d"] == "167161a29d6c4cc9"
    empty.join(unused)
    await_data(empty.start())


@pytest.mark.parametrize("has_cluster_record", [True, False], ids=["as written", "without the cluster record, as in 0.4.0"])
def test_released_records_shut_out_a_lost_member_and_a_revoked_client(released, tmp_path, has_cluster_record):
    survivor, lost, *_ = released.unpack("95a279df/recovered")
    if not has_cluster_record:
        for host in survivor, lost:
            (host.pki / "cluster.json").unlink()
    audit_log = survivor.folder / "audit.log"
    earlier = audit_log.read_text()
    survivor.start()
    assert survivor("cert", "list").stdout == 'revoked "stolen"\n'
    assert read_as(tmp_path / "app", survivor).stdout == "kept\nyes\n"
    assert read_as(tmp_path / "stolen", survivor, "--command-timeout=1s", code=None).returncode != 0
    assert lost.spawn().wait(DEADLINE) == SUPERSEDED, lost.log_text()
    (old_data,) = survivor.folder.glob("member/member/before-*")
    assert json.loads(run("recover", "--data-dir", old_data).stdout)["cluster"] == "45c6927c9e3b20ec"
    assert_nothing_was_corrupt(survivor)

    # Quorate never reads its audit log. Operators' programs do, so the same write must append the same fields.
    survivor.ctl("put", "audited", "again")
    poll(lambda: audit_log.read_text().count('"KV/Put"') == 2, audit_log.read_text)
    assert audit_log.read_text().startswith(earlier)
    old, new = (line for line in map(json.loads, audit_log.read_text().splitlines()) if line.get("method") == "KV/Put")
    assert (new | {field: old[field] for field in ("time", "address", "revision")}).items() >= old.items()


@pytest.mark.parametrize(
    ("archive", "file", "setting"),
    [(FIRST_V2, "backup.yaml", "keep-log"), ("95a279df/recovered", "member.yaml", "audit-log")],
)
def test_a_restore_takes_revocations_and_settings_from_a_released_record_in_the_backups(released, archive, file, setting):
    original, *_, new = released.unpack(archive)
    new.init("--from", original.folder / "backup", "--successor")
    await_data(new.start())
    assert 'revoked "stolen"' in new("cert", "list").stdout
    assert f"{setting}:" in (new.folder / file).read_text()
