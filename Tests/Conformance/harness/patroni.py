"""Patroni with PostgreSQL. `Tests/Conformance/fetch-clients` installs them."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from . import releases, web
from .daemon import clean_environment, free_ports, poll
from .deployment import run

FOLDER = pathlib.Path(os.environ.get("CLIENTS_DIR") or releases.ROOT / ".build" / "clients")
POSTGRES = max([*pathlib.Path("/usr/lib/postgresql").glob("*/bin/postgres"), *FOLDER.glob("programs/bin/postgres")], default=None)
QUICK = {"ttl": 20, "loop_wait": 1, "retry_timeout": 8}


class Node:
    """Patroni with its PostgreSQL."""

    def __init__(self, name, folder, endpoint, user, quick, section):
        self.name = name
        self.data = folder / name
        self.log = folder / f"{name}.log"
        self.file = folder / f"{name}.yaml"
        self.port, self.pages = free_ports(2)
        database, pages = (dict.fromkeys(("listen", "connect_address"), f"127.0.0.1:{port}") for port in (self.port, self.pages))
        settings = {
            "scope": "test", "name": name, "restapi": pages, "watchdog": {"mode": "off"},
            section: {"hosts": endpoint} | ({"use_proxies": True} if quick else {}),
            "bootstrap": {"dcs": QUICK if quick else {}, "initdb": ["no-sync", {"locale": "C"}]},
            "postgresql": database | {
                "data_dir": str(self.data), "bin_dir": str(POSTGRES.parent), "pgpass": str(folder / f"{name}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["host all all 127.0.0.1/32 trust", "host replication all 127.0.0.1/32 trust"],
                "parameters": {"unix_socket_directories": str(folder), "fsync": "off"}, "basebackup": {"checkpoint": "fast"},
            },
        }  # fmt: skip
        self.file.write_text(json.dumps(settings))
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(
                [FOLDER / "bin/patroni", self.file],
                stdout=log,
                stderr=log,
                cwd=folder,
                user=user,
                env=clean_environment() | {"HOME": str(folder)},
            )

    def _until(self, condition, what):
        poll(condition, lambda: f"{self.name} {what}:\n{self.log.read_text()[-3000:]}", 0.5)

    def becomes(self, role):
        def has_role():
            assert self.process.poll() is None, self.log.read_text()[-3000:]
            with contextlib.suppress(OSError):
                return web.request(self.pages, "/" + role).status == 200

        self._until(has_role, f"is {role}")

    def answers(self, statement, expected):
        words = ["-XAt", "-h", "127.0.0.1", "-p", self.port, "-U", "postgres", "-c", statement]
        self._until(lambda: run(POSTGRES.with_name("psql"), *words).stdout.strip() == expected, f"answers {statement}")

    def hands_over(self, other):
        words = ["-c", self.file, "switchover", "--leader", self.name, "--candidate", other.name, "--force"]
        self._until(lambda: "Successfully switched over" in run(FOLDER / "bin/patronictl", *words).stdout, "hands over")

    def close(self):
        """As a host that dies: the leader's key is left to its lease."""
        self.process.kill()
        self.process.wait()
        file = self.data / "postmaster.pid"
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            # The number is negative while a database is being made.
            os.kill(abs(int(file.read_text().split()[0])), signal.SIGQUIT)
            poll(lambda: not file.exists(), "PostgreSQL ends")


@contextlib.contextmanager
def patroni_nodes(endpoint, quick=False, section="etcd3"):
    """Yields start(name, role, endpoint). `quick` replaces Patroni's defaults by short intervals and `use_proxies`."""
    # PostgreSQL does not run as root, and pytest's folders are closed to other users.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="quorate-patroni-") as folder, contextlib.ExitStack() as nodes:
        if user:
            shutil.chown(folder, user)

        def start(name, role, endpoint=endpoint):
            node = nodes.enter_context(contextlib.closing(Node(name, pathlib.Path(folder), endpoint, user, quick, section)))
            node.becomes(role)
            return node

        yield start
