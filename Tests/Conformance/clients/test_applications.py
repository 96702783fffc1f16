"""The applications of docs/getting-started.md behind a joined proxy, while the leader is killed and then frozen."""

import contextlib
import json
import signal
import subprocess
import time

import pytest

from harness import releases, web
from harness.daemon import clean_environment, free_ports, poll
from harness.patroni import FOLDER, POSTGRES, patroni_nodes
from harness.timing import AS_SHIPPED

VAULT = FOLDER / "programs/bin/vault"
pytestmark = pytest.mark.slow


@pytest.fixture
def cluster(hosts):
    hosts.timing = AS_SHIPPED
    members = hosts.three()
    return members, hosts.proxy(members[0], "--allow-user", "nobody")


def through_failures(members, seconds, check):
    """Each failure lasts longer than the application's lease, which is then gone unless it has been renewed."""
    for sent in (signal.SIGKILL, signal.SIGSTOP):
        leader = next(member for member in members if member.is_leader())
        leader.process.send_signal(sent)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            check()
            time.sleep(0.5)
        yield
        leader.kill()
        leader.start().await_health(3)


def lock(host, prefix):
    return json.loads(host.ctl("get", "--prefix", prefix, "-w", "json").stdout)["kvs"][0]["create_revision"]


@pytest.mark.skipif(POSTGRES is None, reason="PostgreSQL is not installed")
def test_patroni_keeps_its_primary(cluster):
    members, proxy = cluster
    with patroni_nodes(proxy.endpoint) as start:
        first, second = start("first", "primary"), start("second", "replica")
        first.answers("create table notes (number int)", "CREATE TABLE")
        held = lock(members[0], "/service/test/leader")

        def is_primary():
            assert web.request(first.pages, "/primary").status == 200, first.log.read_text()[-3000:]

        for _ in through_failures(members, 35, is_primary):
            first.answers("insert into notes values (1)", "INSERT 0 1")
        assert lock(members[0], "/service/test/leader") == held
        second.answers("select count(*) from notes", "2")
        first.hands_over(second)
        second.becomes("primary")


@pytest.mark.skipif(not VAULT.exists(), reason="Vault is not installed")
def test_vault_stays_active(cluster, tmp_path, request):
    members, proxy = cluster
    port, cluster_port = free_ports(2)
    storage = (releases.ROOT / "docs/getting-started.md").read_text().partition("```hcl\n")[2].partition("```")[0]
    (tmp_path / "vault.hcl").write_text(
        storage.replace("127.0.0.1:23790", proxy.endpoint)
        + f'api_addr = "http://127.0.0.1:{port}"\ncluster_addr = "https://127.0.0.1:{cluster_port}"\ndisable_mlock = true\n'
        + f'listener "tcp" {{\naddress = "127.0.0.1:{port}"\ncluster_address = "127.0.0.1:{cluster_port}"\n'
        + "tls_disable = true\n}\n"
    )
    vault = subprocess.Popen(
        [VAULT, "server", "-config", tmp_path / "vault.hcl"], env=clean_environment() | {"HOME": str(tmp_path)}
    )
    request.addfinalizer(lambda: (vault.kill(), vault.wait()))
    headers = {}

    def call(method, path, **body):
        reply = web.request(port, "/v1/" + path, method, json.dumps(body) if body else None, headers)
        assert reply.status in (200, 204), reply.text
        return json.loads(reply.text or "{}")

    def health():
        assert vault.poll() is None
        with contextlib.suppress(ConnectionError):
            return web.request(port, "/v1/sys/health").status

    poll(health, "Vault listens")
    keys = call("PUT", "sys/init", secret_shares=1, secret_threshold=1)
    headers["X-Vault-Token"] = keys["root_token"]
    call("PUT", "sys/unseal", key=keys["keys"][0])
    poll(lambda: health() == 200, "Vault is active")
    call("POST", "sys/mounts/kv", type="kv")
    call("PUT", "kv/0", value="secret")
    held, names = lock(members[0], "/vault/core/lock"), ["0"]

    def lists():
        """Vault caches values, but no lists."""
        assert call("LIST", "kv/")["data"]["keys"] == names

    for _ in through_failures(members, 20, lists):
        names.append(str(len(names)))
        call("PUT", "kv/" + names[-1], value="secret")
    lists()
    assert lock(members[0], "/vault/core/lock") == held
