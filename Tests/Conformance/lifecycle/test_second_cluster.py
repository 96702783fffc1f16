"""Other clusters in the same destination, and clones of hosts."""

from harness.backup import quiet_second
from harness.daemon import poll
from harness.hosts import run
from harness.timing import AS_SHIPPED, DEADLINE, QUICK


def test_a_restore_takes_another_clusters_backups_only_if_it_is_named(hosts, tmp_path):
    hosts.timing = QUICK
    store = tmp_path / "store"
    production, staging = (hosts.first("--cluster-name", name) for name in ("production", "staging"))
    for host in (production, staging):
        host.configure_backups(to=store, log_interval="200ms")
        host.ctl("put", "k", host.name)
    staging.backup("create", "--name", "good")
    assert '"staging"' in production("restore", "latest", "--yes", code=1).stderr
    for words in (["verify"], ["restore", "--output", tmp_path / "x.db"]):
        assert "--cluster-id" in production.backup(*words, code=1).stderr
    own = [production.backup("create").stdout.split()[0] for _ in range(2)]
    staging.backup("prune")
    assert all(each in production.backup("list").stdout for each in own)
    quiet_second()
    with staging.backing_up():
        poll(lambda: list(store.glob("*/head-*.json")), "the service records")
        at = ["--at", quiet_second()]
        poll(lambda: staging("restore", *at, "--dry-run", code=None).returncode == 0, "that second is stored", 0.2)
    for words in (at, ["good"]):
        production("restore", *words, "--yes", code=1)
    for words in (at, []):
        refusal = hosts.new().init("--from-backup", store, *words, code=1).stderr
        assert all(text in refusal for text in ('"production"', '"staging"', "1 key", " h old"))
    assert "ANOTHER CLUSTER" in production("restore", *at, "--cluster-id", "staging", "--yes").stdout
    assert production.value() == staging.name
    production("restore", "latest", "--yes")
    assert production.value() == production.name


def test_a_clone_neither_extends_nor_prunes_the_originals_backups(hosts, tmp_path):
    hosts.timing = QUICK
    store = tmp_path / "store"
    original = hosts.first()
    original.configure_backups(to=store, shared="true", log_interval="200ms")
    original.ctl("put", "k", "original")
    with original.backing_up():
        poll(lambda: list(store.glob("*/full-*.json")) and list(store.glob("*/head-*.json")), "the first backup")
    files = {file: file.read_bytes() for pattern in ("*/*.json", "*/*.zst") for file in store.glob(pattern)}
    original.kill()
    clone = hosts.clone(original)
    clone("move", "--address", clone.address, "--yes")
    clone.start().ctl("put", "k", "clone")
    with clone.backing_up():
        poll(lambda: len(list(store.glob("*/full-*.json"))) == 2, "the clone's backup")
    assert "may be another cluster's" in clone.backup("prune", "--keep-log=0s").stderr
    assert "are kept" in run("backup", "prune", "--to", store, "--keep-log=0s").stderr
    assert {file: file.read_bytes() for file in files} == files
    assert "several clusters have the ID" in hosts.new().init("--from-backup", store, code=1).stderr
    first = original.backup("list").stdout.split()[0]
    assert original.endpoint in hosts.new().init(first, "--from-backup", store, "--dry-run").stdout
    original.start()
    for _ in range(2):
        original("restore", "latest", "--yes")
        assert original.value() == "original"


def test_a_restored_clone_does_not_succeed_the_original(hosts, tmp_path):
    hosts.timing = QUICK
    original = hosts.first()
    original.configure_backups(to=tmp_path / "store")
    original.kill()
    clone = hosts.clone(original)
    clone("move", "--address", clone.address, "--yes")
    clone.start().ctl("snapshot", "save", tmp_path / "saved.db")
    clone("restore", "--from", tmp_path / "saved.db", "--yes")
    original.start()
    own = [original.backup("create").stdout.split()[0] for _ in range(2)]
    clone("restore", "latest", "--dry-run", code=1)
    clone.backup("prune")
    clone("cert", "revoke", "app", "--yes")
    clone.backup("create")
    hosts.new().init("--from-backup", tmp_path / "store", "--dry-run", code=1)
    assert "revoked" not in original("restore", own[0], "--dry-run").stdout


def test_two_processes_never_act_as_one_voter(hosts):
    hosts.timing = AS_SHIPPED
    one, two, _ = hosts.three()
    one.kill()
    clone = hosts.clone(one)
    one.start()
    assert "duplicate of node1" in clone("move", "--address", clone.address, "--yes", code=1).stderr
    assert "duplicate of node1" in clone("restore", "latest", "--yes", "--timeout", "1s", code=1).stderr
    one.kill()
    clone = hosts.clone(one)
    clone("move", "--address", clone.address, "--yes")
    clone.start()
    poll(lambda: f"{clone.address}:{clone.peer_port}" in two.ctl("member", "list").stdout, clone.log_text)
    assert one.spawn().wait(DEADLINE) != 0
    assert f"duplicate of node1, which is running at https://{clone.address}" in one("status", code=2).stdout
    two.await_health(3)
