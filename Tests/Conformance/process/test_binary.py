"""What the executable is made of."""

import os
import subprocess

from harness.daemon import quorate
from harness.timing import DEADLINE


def binary():
    return os.environ["QUORATE_BINARY"]


def test_no_swift_runtime_package_is_needed():
    libraries = subprocess.run(["ldd", binary()], capture_output=True, text=True, check=True).stdout
    assert "libssl" in libraries
    assert "libswift" not in libraries and "Foundation" not in libraries and "not found" not in libraries


def test_no_foundation_inside():
    # The mangled names of the module's own symbols; the standard library mentions it in lower case only.
    with open(binary(), "rb") as file:
        content = file.read()
    assert b"10Foundation" not in content and b"20FoundationEssentials" not in content
    # Sources/Base/Bytes/TextSearch.swift takes the place of the functions that would bring it.
    assert b"12_RegexParser" not in content, "an engine for regular expressions is inside: which file lacks `import Bytes`?"


def test_versions():
    for arguments in (["--version"], ["member", "--version"]):
        shown = subprocess.run([binary(), *arguments], capture_output=True, text=True, check=True).stdout
        assert shown.startswith("etcd Version: 3.") and "Quorate Version: " in shown


def test_standard_descriptors_that_were_closed_are_nobody_elses(daemons, tmp_path):
    """The first files that are opened would have their numbers, and get what is printed."""
    closed = ["sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"]
    member = daemons(quorate(), "member")
    member.spawn([*closed, *member.arguments()]).wait_ready()
    for descriptor in range(3):
        assert os.readlink(f"/proc/{member.process.pid}/fd/{descriptor}") == "/dev/null"
    saved = tmp_path / "saved.db"
    subprocess.run([*closed, binary(), "ctl", "--endpoints", member.endpoint, "snapshot", "save", saved], check=True, timeout=DEADLINE)
    subprocess.run([binary(), "utl", "snapshot", "status", saved], check=True, timeout=DEADLINE)
