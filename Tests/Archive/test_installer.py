"""The archive's install.sh in private namespaces, without systemd. Tests/Systemd/archive runs it on booted hosts."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import releases
from harness.timing import DEADLINE

ARCHIVE = Path(os.environ["QUORATE_ARCHIVE"])
NAME = ARCHIVE.name.removesuffix(".tar.gz")
pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root for namespaces")

HOST = """
for directory in /usr/local /etc /run /var/lib; do mount -t tmpfs tmpfs $directory; done
mkdir /usr/local/bin /run/bin
for name in systemctl systemd-sysusers; do ln -s /bin/true /run/bin/$name; done
await() { for _ in $(seq 300); do "$@" && return; sleep 0.1; done; return 1; }
refused() { if "$@" 2>&1; then return 1; fi; }
is_removed() { ! find /usr/local ! -type d -o -name '*quorate*' | grep .; }
"""


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    folder = tmp_path_factory.mktemp("installer")
    subprocess.run(["tar", "-xzf", ARCHIVE, "-C", folder], check=True)
    return folder / NAME


@pytest.fixture
def shell(unpacked):
    """Runs a script on an empty host, whose processes end with it, and returns the output."""

    def run(script, folder=unpacked):
        done = subprocess.run(
            [shutil.which("unshare"), "--mount", "--net", "--pid", "--kill-child", "--mount-proc", "bash", "-ec", HOST + script],
            cwd=folder,
            env={"PATH": "/run/bin:/usr/local/bin:/usr/bin:/bin"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=DEADLINE,
        )
        assert done.returncode == 0, done.stdout
        return done.stdout

    return run


@pytest.mark.variation
@pytest.mark.parametrize(
    "setup", ["./install.sh; ln -sf /usr/local/bin/quorate", "./install.sh; cp --remove-destination quorate"]
)
def test_a_running_program_is_named_by_an_upgrade_and_not_removed(shell, setup):
    output = shell(f"""
        {setup} /usr/local/bin/etcd
        url=unix:///run/client
        etcd --data-dir /var/lib/etcd --listen-client-urls $url --advertise-client-urls $url 2> /run/log &
        await test -d /var/lib/etcd/member
        refused ./install.sh remove | grep "process $!"
        ./install.sh | grep -A 1 'restart them' | grep "process $!"
        refused ./install.sh remove | grep "process $!"
        etcd --version
        kill -9 $!; wait
        ./install.sh remove
    """)
    assert "Removed Quorate" in output


def test_copies_of_quorate_are_upgraded_and_removed_and_other_programs_are_kept(shell):
    shell("""
        cp etcd /usr/local/bin
        cp /bin/true /usr/local/bin/etcdutl
        ./install.sh
        test "$(readlink /usr/local/bin/etcd)" = quorate
        cp --remove-destination etcdctl /usr/local/bin
        ./install.sh remove
        cmp /bin/true /usr/local/bin/etcdutl
        rm /usr/local/bin/etcdutl
        is_removed
    """)


@pytest.mark.variation
def test_it_can_be_unpacked_into_the_search_path(shell):
    output = shell(f"""
        tar -xzf '{ARCHIVE}' --strip-components=1 -C /usr/local/bin
        test ! -e /usr/local/bin/install
        install.sh
        test /usr/local/bin/etcd -ef /usr/local/bin/quorate
    """)
    assert "init or join" in output


@pytest.mark.parametrize(
    ("state", "advice"),
    [
        ("mkdir -p /var/lib/quorate/member/member", "systemctl enable --now quorate-member quorate-backup"),
        ("cp /bin/sleep /run/etcd; /run/etcd 100 & await grep -qx etcd /proc/$!/comm", "runbook/swap-in-and-out.md"),
    ],
)
def test_the_advice_fits_the_host(shell, state, advice):
    output = shell(f"{state}\n./install.sh")
    assert advice in output and "init or join" not in output


@pytest.mark.parametrize("variable", ["PREFIX", "DESTDIR"])
def test_another_location_is_refused(shell, variable):
    assert variable in shell(f"refused env {variable}=/run/elsewhere ./install.sh; is_removed")


@pytest.mark.variation(but="bin/quorate")
@pytest.mark.parametrize("file", ["bin/quorate", "quorate-proxy.socket", "/etc/quorate/member.yaml"])
def test_an_interrupted_installation_is_removed(shell, file):
    shell(f"""
        printf '#!/bin/sh\\ncase $1 in *{file}*) kill -9 0 ;; esac\\n' > /run/bin/sync
        chmod +x /run/bin/sync
        refused setsid --wait ./install.sh
        find /usr/local /etc -name '*new' | grep .
        ./install.sh remove
        is_removed
        test -z "$(find /etc -name '*new')"
    """)


def test_only_one_runs_at_a_time(shell):
    output = shell("""
        rm /run/bin/systemd-sysusers
        printf '#!/bin/sh\\nmkdir /run/started && exec sleep 100\\n' > /run/bin/systemd-sysusers
        chmod +x /run/bin/systemd-sysusers
        ./install.sh &
        await test -d /run/started
        refused ./install.sh
    """)
    assert "another install.sh is running" in output


@pytest.mark.variation(but="getting-started.md")
@pytest.mark.parametrize("page", ["getting-started.md", "systemd-and-packages.md"])
def test_the_commands_of_the_manual_work_beside_another_version(shell, tmp_path, page):
    for suffix in ("", ".sha256"):
        (tmp_path / f"{ARCHIVE.name}{suffix}").symlink_to(f"{ARCHIVE}{suffix}")
        (tmp_path / f"quorate-0.0.1-linux-amd64.tar.gz{suffix}").touch()
    (tmp_path / "quorate-0.0.1-linux-amd64").mkdir()
    (commands,) = re.findall(r"```sh\n([^`]*tar -xzf[^`]*)```", (releases.ROOT / "docs" / page).read_text())
    shell(commands.replace("quorate-VERSION-linux-ARCHITECTURE", NAME), tmp_path)
