"""The way back to the release before: its programs start on the directory that is left right after the cluster's version was lowered."""

import json

import pytest

from harness import releases, web
from harness.daemon import etcd, poll, quorate
from harness.protobuf import fields, message
from harness.wal import entries

ENABLE = 1
#: The field of a request that sets the cluster's version.
VERSION_SET = 1300


def lower(member, before, after):
    """Until the cluster has that version; nothing is waited for after that."""

    def version():
        return json.loads(web.request(member.client_port, "/version").body)["etcdcluster"]

    poll(lambda: version() == before + ".0", f"the cluster is of version {before}", 0.05)
    member.client.put(b"before", b"1")
    answer = member.client.outcome("Maintenance/Downgrade", message((1, ENABLE), (2, after.encode())))
    assert isinstance(answer, bytes), answer
    poll(lambda: version() == after + ".0", f"the cluster is of version {after}", 0.01)


def test_etcd_3_5_starts_after_the_way_down(daemons):
    release = releases.newest("3.5")
    if release is None:
        pytest.skip("no etcd 3.5 in ETCD_REFERENCE_DIR")
    member = daemons(quorate("3.6"), "member").start()
    lower(member, "3.6", "3.5")
    member.become(etcd(release)).start()
    assert member.client.range(b"before")["kvs"][0]["value"] == b"1"
    member.client.put(b"after", b"1")


@pytest.mark.parametrize("before, after", [("3.7", "3.6"), ("3.6", "3.5")])
def test_the_newest_snapshot_covers_the_higher_version(daemons, before, after):
    """What etcd of the lower release would replay sets no higher version: at that it ends."""
    member = daemons(quorate(before), "member").start()
    lower(member, before, after)
    member.stop()
    snapshots = sorted((member.data_dir / "member" / "snap").glob("*.snap"))
    assert snapshots, member.log_tail()
    index = int(snapshots[-1].stem.split("-")[1], 16)
    versions = list(versions_set(member.data_dir))
    assert any(before in version for at, version in versions if at <= index), versions
    assert all(after in version for at, version in versions if at > index), versions


def versions_set(data_dir):
    """Index and version of the entries that set the cluster's."""
    for index, data in entries(data_dir):
        try:
            request = dict(fields(data))
        except (ValueError, IndexError, KeyError):
            continue
        if isinstance(request.get(VERSION_SET), bytes):
            yield index, dict(fields(request[VERSION_SET]))[1].decode()
