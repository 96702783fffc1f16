"""Hosts that run `quorate init --peers` and `join --peers`."""

import base64
import functools
import pathlib
import random
import shutil
from concurrent.futures import ThreadPoolExecutor

from .hosts import Host, Hosts, Result, run
from .reports import report
from .timing import DEADLINE


class Peers:
    def __init__(self, hosts: Hosts, count: int = 3) -> None:
        self.hosts = hosts
        self.members = [hosts.new() for _ in range(count)]
        self.secret, self.workers_secret = self.new_secrets(0)

    def new_secrets(self, seed: int) -> tuple[pathlib.Path, pathlib.Path]:
        members, workers = (self.hosts.folder / f"{role}{seed}.secret" for role in ("members", "workers"))
        for file in members, workers:
            file.touch(0o600)
        members.write_bytes(base64.b64encode(random.Random(seed).randbytes(32)) + b"\n")
        workers.write_text(run("invite", "proxy", "--secret-file", members).stdout)
        return members, workers

    @property
    def text(self) -> str:
        return ",".join(host.endpoint for host in self.members)

    def attempt(self, host: Host, *flags: object, code: int | None = 0, peers: str = "", **environment: str) -> Result:
        line = ["--peers", peers or self.text, "--secret-file", self.secret, "--timeout", f"{DEADLINE}s"]
        return host.init(*line, *flags, code=code, env=environment)

    def init(self, host: Host, *flags: object, code: int | None = 0, peers: str = "") -> dict:
        return report(functools.partial(self.attempt, host, peers=peers), *flags, code=code)

    def join(self, host: Host, *flags: object, code: int | None = 0) -> dict:
        line = ["--peers", self.text, "--secret-file", self.workers_secret]
        return report(host, "join", *host.flags, *line, *flags, code=code)

    def everywhere(self, *flags: object, code: int = 0) -> list[dict]:
        """Runs the command on all hosts at once. After a success, each host starts its member."""

        def on(host: Host) -> dict:
            result = self.init(host, *flags, code=code)
            if code == 0 and (host.process is None or host.process.poll() is not None):
                host.start()
            return result

        with ThreadPoolExecutor(len(self.members)) as pool:
            reports = list(pool.map(on, self.members))
        if code == 0 and len(self.members) > 2:
            self.members[0].await_members(*self.members)
        return reports


def reimage(*hosts: Host) -> None:
    for host in hosts:
        host.kill()
        shutil.rmtree(host.folder)
        host.log.unlink(missing_ok=True)


def files(host: Host) -> dict[pathlib.Path, bytes]:
    """Its configuration, keys and certificates."""
    return {file: file.read_bytes() for suffix in ("yaml", "pem", "key") for file in host.folder.rglob(f"*.{suffix}")}
