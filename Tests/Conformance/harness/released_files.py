"""The files that released versions wrote. fixtures/released/README.md describes them."""

import json
import pathlib
import tarfile
import time
from typing import Any

from .daemon import Daemon, poll
from .faults import Clock
from .hosts import Result, run
from .timing import DEADLINE_FLAGS

FOLDER = pathlib.Path(__file__).parents[1] / "fixtures" / "released"


def expected(name: str) -> dict[str, Any]:
    return json.loads((FOLDER / f"{name}.json").read_text())


def unpack(name: str, folder: pathlib.Path) -> dict[str, str]:
    """Returns an environment whose clock continues from the archive's newest file, so that nothing in it ever expires."""
    with tarfile.open(FOLDER / f"{name}.tar.xz") as archive:
        archive.extractall(folder)
        written = max(entry.mtime for entry in archive)
    for file in [*folder.rglob("*.yaml"), *folder.rglob("*.json")]:
        if b"@ROOT@" in (contents := file.read_bytes()):
            file.write_bytes(contents.replace(b"@ROOT@", bytes(folder)))
    clock = Clock(folder)
    clock.set(hours=(written + 60 - time.time()) / 3600)
    return clock.environment


def damage_reports(log: str) -> list[str]:
    """A member replaces some files that it cannot read, and then only its log shows the failure."""
    return [line for line in log.splitlines() if "is corrupt" in line or "found a damaged file" in line]


def start(member: Daemon) -> None:
    """For a private network, where `Daemon.start` cannot connect."""
    earlier = len(member.log_text().encode())
    member.spawn()

    def is_ready() -> bool:
        assert member.process.poll() is None, member.log_tail()
        return "ready to serve client requests" in member.log_text(earlier)

    poll(is_ready, member.log_tail)


def ctl(endpoint: str, *words: object, code: int | None = 0, env: dict[str, str] | None = None) -> Result:
    return run("ctl", "--endpoints", endpoint, *DEADLINE_FLAGS, *words, code=code, env=env)


def query(member: Daemon, *words: object) -> Any:
    return json.loads(ctl(member.endpoint, *words, "-w", "json").stdout)


def granted_ttls(member: Daemon, *flags: str) -> dict[int, int]:
    leases = [lease["id"] for lease in query(member, "lease", "list", *flags)["leases"]]
    return {lease: query(member, "lease", "timetolive", f"{lease:x}", *flags)["granted-ttl"] for lease in leases}
