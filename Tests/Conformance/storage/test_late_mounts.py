"""A daemon whose files may yet appear exits with a code that its unit retries, and leaves the mount point empty."""

import contextlib

import pytest

from harness.hosts import run
from harness.timing import DEADLINE

CONFIGURATION, DISK = 1, 74


@contextlib.contextmanager
def unmounted(directory):
    disk = directory.rename(directory.with_name("disk"))
    directory.mkdir()
    yield
    assert [file.name for file in directory.iterdir() if not file.name.startswith(".")] == []
    directory.rename(directory.with_name("mount-point"))
    disk.rename(directory)


@pytest.mark.parametrize(
    ("late", "setting"),
    [("member", ""), ("pki", ""), ("member", "wal-dir"), ("other", "wal-dir"), ("other", "audit-log")],
)
def test_a_member_comes_back_after_a_late_mount(hosts, late, setting):
    host = hosts.new()
    host.init()
    if setting:
        (host.folder / "other/folder").mkdir(parents=True)
        host.configure(f"{setting}: {host.folder}/other/folder/name")
    host.start().ctl("put", "k", "v")
    host.kill()
    with unmounted(host.folder / late):
        assert host.spawn().wait(DEADLINE) == DISK, host.log_text()
        assert str(host.folder / late) in host.log_text().splitlines()[-1].partition('"error"')[2]
    assert host.start().value() == "v"


def test_a_proxy_comes_back_after_a_late_mount(hosts):
    worker = hosts.proxy(hosts.first())
    worker.kill()
    with unmounted(worker.folder / "proxy"):
        assert worker.spawn("proxy").wait(DEADLINE) == DISK, worker.log_text()
    worker.start("proxy")


@pytest.mark.parametrize("role", ["member", "proxy"])
def test_a_mistyped_path_is_not_retried(tmp_path, role):
    run(role, "--config-file", tmp_path / "settings.yaml", code=DISK)
    (tmp_path / "other.yaml").touch()
    run(role, "--config-file", tmp_path / "settings.yaml", code=CONFIGURATION)


def test_an_unreadable_directory_is_not_called_empty(hosts):
    host = hosts.first()
    host.kill()
    wal = host.folder / "member/member/wal"
    wal.rename(wal.with_name("moved"))
    wal.symlink_to("wal")
    assert host.spawn().wait(DEADLINE) == CONFIGURATION
    assert "symbolic links" in host.log_text() and "is empty" not in host.log_text()
