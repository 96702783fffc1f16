"""The arm64 package on Debian 12, and the image index as skopeo reads it: see `make test-arm64`."""

import json
import os
import shutil
import subprocess

import pytest

from harness import releases
from harness.daemon import Software

VERSION = os.environ["QUORATE_VERSION"]
BUILD = releases.ROOT / ".build"
CHROOT = shutil.which("chroot", path="/usr/sbin")


def run(*command):
    done = subprocess.run(list(map(str, command)), stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.timeout(1800)
def test_the_package_installs_on_debian_12(daemons, tmp_path):
    root = tmp_path / "debian"
    run("debootstrap", "--arch=arm64", "--variant=minbase", "--include=systemd", "bookworm", root)
    shutil.copy(BUILD / f"quorate_{VERSION}_arm64.deb", root / "quorate.deb")
    run(CHROOT, root, "dpkg", "--install", "/quorate.deb")
    assert run(CHROOT, root, "dpkg", "--verify", "quorate") == ""
    assert "package openssl\n" in (root / "usr/share/doc/quorate/licenses/VERSIONS").read_text()

    command = [CHROOT, "--userspec=quorate:quorate", root, "/usr/bin/quorate", "member"]
    member = daemons(Software("quorate", command, []), "member", data_dir="/tmp/data").start()
    run(CHROOT, root, "etcdctl", "--endpoints", member.endpoint, "put", "key", "value")
    assert member.client.get(b"key") == b"value"


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_the_index_has_an_image_for_each_architecture(tmp_path, architecture):
    image = f"{tmp_path}/layout:image"
    run("skopeo", "--override-arch", architecture, "copy", f"oci-archive:{BUILD}/quorate_{VERSION}.oci.tar", f"oci:{image}")
    assert json.loads(run("skopeo", "inspect", f"oci:{image}"))["Architecture"] == architecture
    run("umoci", "unpack", "--image", image, tmp_path / "bundle")
    root = tmp_path / "bundle/rootfs"
    assert f"linux/{architecture}" in run(CHROOT, root, "/usr/local/bin/etcd", "--version")
    assert any("Source: openssl\n" in path.read_text() for path in (root / "var/lib/dpkg/status.d").iterdir())
