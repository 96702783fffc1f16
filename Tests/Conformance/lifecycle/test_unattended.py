"""A cluster from `init` that nobody looks after: history, disk space and certificates."""

import contextlib
import itertools
import os
import re
import shutil
import subprocess
import threading

import pytest

from harness import web
from harness.client import Client, Outcome, put_request
from harness.daemon import free_ports, poll
from harness.mounts import private_tmpfs
from harness.protobuf import message

QUOTA = 8 << 20


@pytest.fixture
def small_disk(hosts):
    """Returns a function that makes a host whose directory is a tmpfs of so many MiB."""
    with contextlib.ExitStack() as stack:

        def make(mebibytes):
            host = hosts.new()
            host.folder.symlink_to(stack.enter_context(private_tmpfs(host.folder.with_suffix(".disk"), mebibytes)))
            return host

        yield make


def with_quota(host, *flags):
    host.init(*flags)
    host.configure(f"quota-backend-bytes: {QUOTA}")
    return host.start()


def rewrite(client, total, size, writers):
    """Returns the failures."""
    failures, numbers = [], itertools.count()

    def write():
        while (number := next(numbers)) < total // size:
            if isinstance(outcome := client.outcome("KV/Put", put_request(b"k%d" % (number % 4), os.urandom(size))), Outcome):
                failures.append(outcome)

    threads = [threading.Thread(target=write) for _ in range(writers)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return failures


@pytest.mark.parametrize(("size", "writers"), [(2_100, 8), (200_000, 16)])
def test_writers_at_full_speed_do_not_outrun_the_compaction(hosts, size, writers):
    first = with_quota(hosts.new())
    with first.connect() as client:
        assert rewrite(client, (2 if size < 10_000 else 10) * QUOTA, size, writers) == []
        assert client.range(b"k0", revision=client.revision() - QUOTA // 4 // size)["kvs"]
    assert "compacting the oldest history" in first.log_text()
    assert "WARNING" not in first("status").stdout


def test_status_says_what_clients_can_do(hosts):
    first = hosts.first()
    assert "clients can read and write" in first("status").stdout
    with first.connect() as client:
        client.call("Maintenance/Alarm", message((1, 1), (2, 1), (3, 1)))
    assert "clients can read and delete, but writes are refused" in first("status", code=1).stdout


def test_a_client_certificate_is_announced_at_every_member_until_it_is_replaced(hosts, tmp_path):
    first = hosts.first()
    second = hosts.new()
    second.join(first.invite(), "--voter")
    (port,) = free_ports(1)
    second.configure(f"listen-metrics-urls: http://127.0.0.1:{port}")
    first.await_members(first, second.start())
    first("cert", "issue", "--client", "billing", "--out", tmp_path / "billing", "--ttl", "9s")
    with second.connect(tmp_path / "billing") as client:
        client.put(b"k", b"v")
        warning = re.compile('WARNING: the certificate of client "billing" (expires in|EXPIRED)')
        poll(lambda: warning.search(first("status").stdout), "a warning", 0.3)
        assert warning.search(first("cert", "list").stdout)
        assert list(web.metrics(port)["quorate_server_expiring_client_certificate_timestamp_seconds"][2]) == ['{name="billing"}']
        first("cert", "issue", "--client", "billing", "--out", tmp_path / "billing")
        with second.connect(tmp_path / "billing") as renewed:
            renewed.put(b"k", b"v")
            assert "billing" not in first("status").stdout


def test_status_lists_data_that_was_set_aside(hosts):
    first = hosts.first()
    first.kill()
    first("leave", "--force")
    first.init()
    (kept,) = first.folder.glob("member.left-*")
    assert re.search(rf"old data set aside: {kept} \([\d.]+ MiB\)", first.start()("status").stdout)


def leave_free(host, name, mebibytes):
    with (host.folder / name).open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(host.folder).free - (mebibytes << 20))


def test_backups_and_the_audit_log_leave_the_member_its_space(hosts, small_disk):
    first = small_disk(1000)
    first.init()
    first.configure(f"quota-backend-bytes: {32 << 20}\naudit-log: {first.folder}/audit.log")
    with first.start().connect() as client:
        for number in range(12):
            client.put(b"%d" % number, os.urandom(1_000_000))
        assert "WARNING" not in first("status").stdout
        leave_free(first, "unrelated", 670)
        results = [first.backup("create", code=None) for _ in range(4)]
        assert results[0].returncode == 0 and "is reserved for the member on the same disk" in results[-1].stderr
        assert "WARNING: the data disk has only" in first("status").stdout

        leave_free(first, "more", 240)
        poll(lambda: "the disk is nearly full" in first.log_text(), first.log_text)
        for _ in range(10):
            client.put(b"k" * 1_000_000, b"")
        poll(lambda: "dropping audit log lines" in first.log_text(), first.log_text)
        assert "the audit log has dropped" in first("status").stdout
        assert (first.folder / "audit.log").stat().st_size < 3 << 20


@pytest.mark.slow
def test_a_cluster_outlasts_its_quota_and_its_certificates_without_a_command(hosts, small_disk):
    members = [with_quota(small_disk(850), "--certificate-lifetime", "30s")]
    for _ in range(2):
        host = small_disk(850)
        host.join(members[0].invite())
        members.append(host.start())
    members[0].await_members(*members)
    proxy = hosts.proxy(members[0])
    members[0].configure_backups(schedule='"* * * * *"', log_interval="1s")
    certificates, disk, wal, others, memory = set(), [], [], [], []

    def anonymous_mib(host):
        with open(f"/proc/{host.process.pid}/status") as status:
            return int(re.search(r"RssAnon:\s+(\d+)", status.read())[1]) >> 10

    def largest_mib(path, *flags):
        # du exits with 1 if a file is removed meanwhile.
        results = [subprocess.run(["du", "-sm", *flags, f"{host.folder}/{path}"], capture_output=True) for host in members]
        return max(int(result.stdout.split()[0]) for result in results)

    with contextlib.ExitStack() as stack:
        stack.enter_context(members[0].backing_up())
        client = stack.enter_context(Client(proxy.endpoint))
        # The WAL reaches its full size only after 70 times this quota.
        while len(disk) < 130 or len(certificates) < 5:
            assert rewrite(client, QUOTA, 20_000, 2) == [] and len(disk) < 1000
            certificates.add((members[0].pki / "admin.pem").read_text())
            disk.append(max(shutil.disk_usage(host.folder).used >> 20 for host in members))
            wal.append(largest_mib("member/member/wal"))
            others.append(largest_mib(".", "--exclude=wal"))
            memory.append(max(map(anonymous_mib, members)))
    print("disk", disk, "WAL", wal, "others", others, "memory", memory)
    # The WAL grows and shrinks by several segments between Raft snapshots, so it is compared with its reserve.
    assert max(disk) < 830 and max(wal) << 20 <= 704_000_000 and max(others[-40:]) <= max(others[:-40]) + 8
    assert max(memory[-40:]) <= max(memory[:-40]) * 1.2
    assert not any("NOSPACE" in host.log_text() for host in members)
