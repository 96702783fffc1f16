"""The Debian package's control files: see `make test-archive`. Tests/Systemd tests the package on booted hosts."""

import os
import re
import subprocess
from pathlib import Path

ARCHIVE = Path(os.environ["QUORATE_ARCHIVE"])
PACKAGE = ARCHIVE.with_name(re.sub(r"quorate-(.*)-linux-(\w+)\.tar\.gz", r"quorate_\1_\2.deb", ARCHIVE.name))


def test_no_file_that_commands_write_is_a_conffile():
    """If a release changed such a file, dpkg would stop the upgrade of every configured host with a question."""
    conffiles = subprocess.check_output(["dpkg-deb", "--info", PACKAGE, "conffiles"], text=True).split()
    assert conffiles == ["/etc/default/quorate-proxy"]
