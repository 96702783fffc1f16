"""etcd 3.4 and 3.5 go by the members of the v2 store, and 3.6 by those of the page file. Where they disagree, the first are right."""

import json
import re

import pytest

from harness import releases, web
from harness.buckets import bucket
from harness.cluster import Cluster
from harness.daemon import etcd, poll, quorate

DIGEST_BYTES = 32


def learner_marks(file):
    return {int(id, 16): json.loads(member).get("isLearner", False) for id, member in bucket(file, b"members").items()}


def miss_changes(file, earlier):
    """Puts an earlier page file in its place that claims to have applied as much, as etcd's faults have left them."""
    row = b"consistent_index" + bucket(file, b"meta")[b"consistent_index"]
    file.write_bytes(re.sub(b"(?s)consistent_index.{8}", lambda _: row, earlier.read_bytes()[:-DIGEST_BYTES]))


def restart(cluster, software):
    for each in cluster.members:
        each.become(software)
    cluster.start()


@pytest.mark.slow
@pytest.mark.parametrize("line", ["3.4", "3.5"])
@pytest.mark.parametrize("changes", ["in a snapshot", "in the log"])
@pytest.mark.parametrize("opener", ["quorate", "etcd"])
def test_the_bucket_ends_as_the_v2_store_says(daemons, reference, tmp_path, line, changes, opener):
    def release(line):
        return etcd(releases.newest(line) or pytest.skip(f"no etcd {line} in ETCD_REFERENCE_DIR"))

    newer = quorate("3.6") if opener == "quorate" else release("3.6")
    flags = ["--strict-reconfig-check=false", "--snapshot-count", "5" if changes == "in a snapshot" else "10000"]
    cluster = Cluster(daemons, [release(line)] * 2, reference, flags).start()
    kept, removed = cluster.members
    promoted = cluster.add(release(line), learner=True)
    poll(lambda: cluster.is_serving(promoted), "the learner serves", 0.1)
    kept_id, removed_id, promoted_id = map(cluster.id, cluster.members)
    cluster.lead(kept)
    kept.client.put(b"k", b"v")
    kept.client.snapshot(tmp_path / "earlier.db")
    poll(lambda: cluster.tries("member", "promote", f"{promoted_id:x}", member=kept), "the learner is promoted", 0.1)
    cluster.remove(removed)
    removed.kill()
    # Entries that change no key.
    for _ in range(12):
        kept.client.delete(b"none")
    kept.stop()
    file = kept.data_dir / "member/snap/db"
    miss_changes(file, tmp_path / "earlier.db")
    assert learner_marks(file) == {kept_id: False, removed_id: False, promoted_id: True}
    assert not bucket(file, b"members_removed")

    expected = {kept_id: False, promoted_id: False}
    for software in (quorate("auto"), newer):
        restart(cluster, software)
        assert {each["id"]: bool(each.get("is_learner")) for each in kept.client.members()} == expected
        poll(lambda: '"etcdcluster":"3.4' not in web.request(kept.client_port, "/version").text, "the version rises", 0.1)
        cluster.settle()
        kept.stop()
        assert learner_marks(file) == expected
        assert list(bucket(file, b"members_removed")) == [b"%x" % removed_id]
