"""What `make run` does before it builds, on a PATH with only the programs that each test provides."""

import shutil
import subprocess

import pytest

from harness import releases
from harness.timing import DEADLINE


class Machine:
    def __init__(self, folder):
        self.folder = folder
        for name in "date", "find", "grep", "make", "sed":
            (folder / name).symlink_to(shutil.which(name))
        self.provide("swift", "")
        self.provide("id", "echo 1000")

    def provide(self, name, script):
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def debian(self, lacks):
        self.provide("dpkg-query", f'[ "$4" != {lacks} ] && echo installed')
        self.provide("apt-get", "exit 100")

    def prepare(self, succeeds, target="dependencies"):
        command = ["make", "-C", releases.ROOT, target]
        done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, env={"PATH": str(self.folder)})
        assert (done.returncode == 0) == succeeds, done.stderr
        return done.stderr


@pytest.fixture
def machine(tmp_path):
    return Machine(tmp_path)


def test_sudo_is_used_only_for_missing_packages(machine, tmp_path):
    machine.provide("sudo", f'echo "$*" >> {tmp_path}/calls')
    machine.debian(lacks="nothing")
    machine.prepare(succeeds=True)
    assert not (tmp_path / "calls").exists()
    machine.debian(lacks="libyaml-dev")
    machine.prepare(succeeds=True)
    assert (tmp_path / "calls").read_text().endswith(" install -y --no-install-recommends libyaml-dev\n")


def test_a_sudo_rule_for_only_apt_get_is_enough(machine):
    machine.debian(lacks="libyaml-dev")
    machine.provide("sudo", '[ "$1" = apt-get ]')
    assert machine.prepare(succeeds=True) == ""


def test_packaging_without_dpkg_stops_before_the_build(machine):
    assert "need Debian's dpkg" in machine.prepare(succeeds=False, target="dist")


def test_a_user_without_sudo_gets_the_command_for_root(machine):
    machine.debian(lacks="libyaml-dev")
    assert "apt-get install libyaml-dev\n" in machine.prepare(succeeds=False)
    machine.provide("sudo", "exit 1")
    assert "apt-get install libyaml-dev\n" in machine.prepare(succeeds=False)


def test_missing_libraries_are_named_without_dpkg(machine, tmp_path):
    machine.provide("cc", f'PATH=/usr/bin:/bin exec cc -I {tmp_path} "$@"')
    assert machine.prepare(succeeds=True) == ""
    for header in "yaml.h", "zstd.h":
        (tmp_path / header).write_text("#error not installed\n")
    assert ": libyaml, libzstd\n" in machine.prepare(succeeds=False)


def test_a_missing_swift_is_named(machine, tmp_path):
    (tmp_path / "swift").unlink()
    assert "Install Swift" in machine.prepare(succeeds=False)
