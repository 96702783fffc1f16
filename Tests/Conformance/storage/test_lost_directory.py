"""The data directory is deleted or replaced under a running member: what it would acknowledge then were gone at the next start."""

import json
import os
import shutil
import subprocess

import grpc
import pytest

from harness import web
from harness.client import put_request
from harness.cluster import Cluster
from harness.daemon import poll, quorate
from harness.timing import DEADLINE


def health(member):
    return web.request(member.client_port, "/health")


def is_told(member):
    """By /health, and once there by everything else."""
    reply = poll(lambda: (r := health(member)).status == 503 and r, "health turns false")
    assert json.loads(reply.text)["reason"].startswith("DATA DIRECTORY GONE"), reply.text
    assert "[-]linearizable_read failed: DATA DIRECTORY GONE" in web.request(member.client_port, "/readyz").text
    assert web.request(member.client_port, "/livez").status == 200
    poll(lambda: web.metrics(member.client_port)["quorate_server_data_directory_gone"][2] == {"": 1}, "the loss is exported")
    words = [member.software.command[0], "status", member.client_url]
    assert "DATA DIRECTORY GONE" in subprocess.run(words, capture_output=True, text=True, timeout=DEADLINE).stdout
    refused = member.client.outcome("KV/Put", put_request(b"b", b"1"))
    assert refused.code == "UNAVAILABLE", refused


def delete_all(member):
    shutil.rmtree(member.data_dir)


def delete_the_page_file(member):
    (member.data_dir / "member" / "snap" / "db").unlink()


def delete_the_log(member):
    for segment in (member.data_dir / "member" / "wal").glob("*.wal"):
        segment.unlink()


def replace_the_page_file(member):
    file = member.data_dir / "member" / "snap" / "db"
    shutil.copy(file, file.with_name("copy"))
    os.replace(file.with_name("copy"), file)


@pytest.mark.parametrize("deed", [delete_all, delete_the_page_file, delete_the_log, replace_the_page_file])
def test_a_member_tells_and_still_gives_its_data_away(daemons, tmp_path, deed):
    member = daemons(quorate(), "member").start()
    member.client.put(b"a", b"1")
    deed(member)
    is_told(member)
    poll(lambda: "the data directory was deleted or replaced" in member.log_text(), member.log_tail)
    assert member.client.range(b"a", serializable=True)["kvs"][0]["value"] == b"1"
    member.client.snapshot(tmp_path / "saved.db")
    assert b"a" in (tmp_path / "saved.db").read_bytes()
    assert member.stop() in (0, None)


def test_a_directory_that_comes_back_is_used_again(daemons):
    member = daemons(quorate(), "member").start()
    member.client.put(b"a", b"1")
    elsewhere = member.data_dir.with_name("elsewhere")
    member.data_dir.rename(elsewhere)
    # Another one in its place is not it.
    shutil.copytree(elsewhere, member.data_dir, ignore=lambda folder, names: [name for name in names if name.endswith(".sock")])
    is_told(member)
    shutil.rmtree(member.data_dir)
    elsewhere.rename(member.data_dir)
    poll(lambda: health(member).status == 200, "health turns true")
    member.client.put(b"a", b"2")
    member.stop()
    member.start()
    assert member.client.get(b"a") == b"2"


def test_another_member_leads_then(daemons, reference):
    cluster = Cluster(daemons, [quorate()] * 3, reference).start()
    lost = cluster.leader()
    rest = [each for each in cluster.members if each is not lost]
    delete_all(lost)
    is_told(lost)

    def is_written():
        try:
            return any(each.client.put(b"a", b"1") for each in rest)
        except grpc.RpcError:
            return False

    poll(is_written, "the others take writes")
