"""Runs the commands of the runbook's pages as they stand there, on hosts that are directories and ports of this machine."""

import json
import pathlib
import re
import socketserver
import subprocess
import sys
import threading
from dataclasses import dataclass

from yaml import safe_load

from . import releases
from .daemon import Software, clean_environment, free_ports, poll
from .deployment import binary_under_test, yaml
from .elections import campaign_if_alone
from .hosts import run
from .notify_socket import NotifySocket
from .pki import Authority
from .timing import ATTEMPT_FLAGS, DEADLINE, DEADLINE_FLAGS

PAGES = releases.ROOT / "docs"
CLIENT_PORT, PEER_PORT = 2379, 2380
#: Directories of the runbook's hosts, and their places in a host's folder. lib/quorate is the --dir of `quorate init`.
PLACES = {
    "/etc/quorate/": "lib/quorate/",
    "/etc/systemd/": "etc/systemd/",
    "/var/lib/quorate/": "lib/quorate/",
    "/var/lib/etcd": "lib/quorate/member",
    "/srv/": "srv/",
    "/usr/local/bin/": "usr-local-bin/",
}


@dataclass(frozen=True)
class Block:
    """What stands between two fences, and where: the hosts of its first line, the heading above it."""

    section: str
    hosts: tuple
    text: str


def blocks(page):
    """The blocks of commands of a page, in order. Before the first heading of a section, the section is ""."""
    found, section, lines = [], "", None
    for line in (PAGES / page).read_text().splitlines():
        if lines is None:
            if line.startswith("##"):
                section = line.lstrip("# ")
            elif line == "```sh":
                lines = []
        elif line == "```":
            on = re.fullmatch(r"# on (node\d(?:(?:, | and )node\d)*)", lines[0])
            found.append(Block(section, tuple(re.findall(r"node\d", on[1])) if on else (), "\n".join(lines)))
            lines = None
        else:
            lines.append(line)
    assert lines is None, f"{page}: a block that does not end"
    return found


class Host:
    """A directory for everything on a host, and one member."""

    def __init__(self, make, folder, name):
        self.name = name
        self.folder = pathlib.Path(folder) / name
        self.etcd = self.folder / "usr-local-bin" / "etcd"
        for each in (self.etcd.parent, self.folder / "etc", self.folder / "lib" / "quorate", self.folder / "srv"):
            each.mkdir(parents=True)
        self.dir = self.folder / "lib" / "quorate"
        self.configuration = self.dir / "member.yaml"
        self.data = self.dir / "member"
        self.daemon = make(Software("member", [self.etcd]), name, name=name, data_dir=self.data)
        #: The member's unit: the package's, or `etcd`, which runs /usr/local/bin/etcd.
        self.unit = "quorate-member"
        #: Whether the unit would start at boot.
        self.enabled = False
        #: The service of backups, where a page has started it.
        self.backups = None
        self.notifications = NotifySocket(self.folder / "notify")
        self._earlier_starts = 0

    def install(self, program):
        self.etcd.symlink_to(program)

    @property
    def settings(self):
        return safe_load(self.configuration.read_text())

    def configure(self, settings):
        self.configuration.write_text(self.configuration.read_text() + yaml(settings))

    @property
    def client_url(self):
        """Where the configuration has it: members move."""
        return self.settings["advertise-client-urls"]

    @property
    def identity(self):
        """The flags of `init` and `join` for what a real host finds out by itself."""
        ports = ["--client-port", str(self.daemon.client_port), "--peer-port", str(self.daemon.peer_port)]
        return ["--name", self.name, "--address", "127.0.0.1", *ports]

    def start(self):
        """Where etcd is installed, it runs under either unit, so that the procedures are tested in mixed clusters too."""
        packaged = self.unit == "quorate-member" and (not self.etcd.exists() or self.etcd.samefile(binary_under_test()))
        program = [binary_under_test(), "member"] if packaged else [str(self.etcd)]
        self.spawn([*program, "--config-file", str(self.configuration)])

    def spawn(self, command):
        self._earlier_starts = len(self.notifications.times("READY"))
        self.daemon.environment |= self.notifications.environment
        self.daemon.spawn(command)

    def start_backups(self):
        command = [binary_under_test(), "backup", "run", "--config-file", self.dir / "backup.yaml", "--log-interval=200ms"]
        with open(self.folder / "backup.log", "ab") as log:
            self.backups = subprocess.Popen(command, env=clean_environment(), stderr=log)

    def stop_backups(self):
        if self.backups:
            self.backups.terminate()
            self.backups.wait(DEADLINE)

    def obey(self, words):
        """What `systemctl` was told."""
        match words:
            case ["start", self.unit]:
                self.start()
                self.await_ready()
            case ["stop", self.unit]:
                self.daemon.stop()
            case ["stop", self.unit, "quorate-backup"]:
                self.stop_backups()
                self.daemon.stop()
            case ["enable", "--now", "--no-block", self.unit]:
                self.enabled = True
                self.start()
            case ["enable", "--now", self.unit]:
                self.enabled = True
                self.obey(["start", self.unit])
            case ["disable", "--now", self.unit]:
                self.enabled = False
                self.obey(["stop", self.unit])
            case ["restart", "quorate-backup"]:
                self.stop_backups()
                self.start_backups()
            case ["daemon-reload"]:
                pass
            case _:
                raise ValueError(f"systemctl {words}")
        return ""

    def await_ready(self, meanwhile=lambda: None):
        """Waits as systemd does for a unit of Type=notify."""

        def is_ready():
            assert self.daemon.process.poll() is None, self.daemon.log_tail()
            meanwhile()
            return len(self.notifications.times("READY")) > self._earlier_starts

        poll(is_ready, self.daemon.log_tail, 0.05)


class Hosts:
    """node1 to node5, what is installed on them, and one shell's variables for each page."""

    kind = Host

    def __init__(self, make, reference, folder):
        self.folder = pathlib.Path(folder)
        self.reference = reference
        self.hosts = {name: self.kind(make, folder, name) for name in (f"node{number}" for number in range(1, 6))}
        # All hosts are 127.0.0.1, so those that are set up by hand share one certificate.
        self.authority = Authority(self.folder / "pki")
        self.pair = self.authority.issue("member")
        self._ports = {}
        for number, host in enumerate(self.hosts.values(), 1):
            self._ports[f"10.0.8.{number}", CLIENT_PORT] = host.daemon.client_port
            self._ports[f"10.0.8.{number}", PEER_PORT] = host.daemon.peer_port
            host.daemon.client_scheme = host.daemon.peer_scheme = "https"
        #: Of the last `quorate invite`.
        self._token = ""
        (self.folder / "backups").mkdir()
        self._programs()
        self._server = Units(self.hosts)

    def __getitem__(self, name):
        return self.hosts[name]

    def close(self):
        for host in self.hosts.values():
            host.notifications.close()
            if host.backups:
                host.backups.kill()
                host.backups.wait()
        self._server.close()

    def _programs(self):
        """`systemctl` and `etcdctl` stand for the real ones; see runbook_shim.py."""
        self.path = self.folder / "bin"
        self.path.mkdir()
        # It runs hundreds of times, so it skips the lookup of python3 and the site packages.
        shim = self.path / "shim"
        shim.write_text(f"#!{sys.executable} -IS\n" + pathlib.Path(__file__).with_name("runbook_shim.py").read_text())
        shim.chmod(0o755)
        targets = {"systemctl": shim, "etcdctl": shim, "etcdutl": self.reference.etcdutl, "quorate": shim}
        for name, target in targets.items():
            (self.path / name).symlink_to(target)

    def _endpoint(self, address, port):
        if (address, port) not in self._ports:
            (self._ports[address, port],) = free_ports(1)
        return f"127.0.0.1:{self._ports[address, port]}"

    def here(self, text, host=None):
        """A text of a page with this machine's addresses and paths in it."""
        text = re.sub(r"(10\.0\.8\.\d+):(\d+)", lambda at: self._endpoint(at[1], int(at[2])), text)
        # `quorate move` takes hosts, and keeps the ports.
        text = re.sub(r"(--address |node\d=)10\.0\.8\.", r"\g<1>127.0.0.", text)
        text = text.replace("/var/backups/", f"{self.folder}/backups/").replace("$(command -v quorate)", binary_under_test())
        # The tests do not have the package's user.
        text = text.replace(" -o quorate -g quorate", "").replace("TOKEN", self._token)
        if host:
            text = re.sub("|".join(PLACES), lambda there: f"{host.folder}/{PLACES[there[0]]}", text)
        assert not re.search(r"(?<![\w/.-])/(etc|var|usr|srv)/", text.replace(str(self.folder), "")), text
        return text

    def init(self, count, **settings):
        """Creates a cluster with `quorate init` and `join`, and adds the settings before each member's first start."""
        first, *others = members = list(self.hosts.values())[:count]

        def quorate(host, *words):
            return run(*words, "--dir", host.dir).stdout.strip()

        for host in members:
            words = ["join", quorate(first, "invite", "member", "--quiet")] if host in others else ["init"]
            if not host.configuration.exists():
                quorate(host, *words, *host.identity)
            host.configure({name: value for name, value in settings.items() if name not in host.settings})
            host.obey(["enable", "--now", "--no-block", host.unit])
            host.await_ready(lambda host=host: campaign_if_alone(host.configuration, ""))
        self.agree([host.name for host in members])

    def set_up_by_hand(self, host, program, count, **settings):
        """Installs a program, and a configuration with mutual TLS for a new cluster of the first `count` hosts."""
        security = {
            "cert-file": self.pair.certificate,
            "key-file": self.pair.key,
            "trusted-ca-file": self.authority.certificate,
            "client-cert-auth": True,
        }
        host.install(program)
        text = yaml({
            "name": host.name,
            "data-dir": host.data,
            "listen-client-urls": host.daemon.client_url,
            "advertise-client-urls": host.daemon.client_url,
            "listen-peer-urls": host.daemon.peer_url,
            "initial-advertise-peer-urls": host.daemon.peer_url,
            "initial-cluster": ",".join(f"{each.name}={each.daemon.peer_url}" for each in list(self.hosts.values())[:count]),
            "initial-cluster-state": "new",
            "client-transport-security": security,
            "peer-transport-security": security,
            **settings,
        })  # fmt: skip
        host.configuration.write_text(text)

    def found(self, programs, unit="quorate-member", **settings):
        """Bootstraps a cluster by hand on node1 and so on, with one of the programs on each."""
        members = list(self.hosts.values())[: len(programs)]
        for host, program in zip(members, programs):
            self.set_up_by_hand(host, program, len(programs), **settings)
            host.unit, host.enabled = unit, True
            host.start()
        for host in members:
            host.await_ready()
        self.ctl("endpoint", "health", members=members)
        return members

    def run(self, page, section=None, **other):
        """Runs a page's blocks, or those of one section ("" is what stands before the first), and returns what they print.

        `node1="node2"` puts one host in another's place.
        """
        chosen = [block for block in blocks(page) if section is None or block.section == section]
        assert chosen, f"{page} has no section {section}"
        return "".join(self.run_block(page, block, **other) for block in chosen)

    def run_block(self, page, block, **other):
        return "".join(self._block(page, block, host, other) for host in block.hosts or (None,))

    def _block(self, page, block, name, other):
        text = block.text
        for old, new in other.items():
            own, listed, everyone = text.partition("--initial-cluster ")
            text = own.replace(old, new).replace(f"10.0.8.{old[4:]}:", f"10.0.8.{new[4:]}:") + listed + everyone
        host = self.hosts[other.get(name, name)] if name else None
        # Variables live on from block to block, as in the reader's shell; each host has one of its own.
        variables = self.folder / f"{pathlib.Path(page).name}.{name or 'anywhere'}.variables"
        script = (
            f"set -aeuo pipefail\nif [ -f {variables} ]; then . {variables}; fi\n"
            f"trap 'export -p | grep -v RUNBOOK_ > {variables}' EXIT\n{self.here(text, host)}\n"
        )
        done = subprocess.run(
            ["bash", "-c", script], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE,
            cwd=self.folder, env=self.environment(host),
        )  # fmt: skip
        assert done.returncode == 0, f"{page}, {block.section or 'beginning'}:\n{block.text}\n{done.stdout}{done.stderr}"
        if invited := re.search(r"quorate join (\S+)", done.stdout):
            self._token = invited[1]
        return done.stdout

    def certificates(self, host):
        """The CA, certificate and key that commands use on this host."""
        if not host or not host.configuration.exists():
            return self.authority.certificate, self.pair.certificate, self.pair.key
        files = host.settings["client-transport-security"]
        return files["trusted-ca-file"], files.get("client-cert-file", files["cert-file"]), files["key-file"]

    def environment(self, host):
        environment = clean_environment()
        defaults = dict(zip(("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY"), map(str, self.certificates(host))))
        return environment | {
            "PATH": f"{self.path}:{environment['PATH']}",
            "RUNBOOK_ETCDCTL": str(self.reference.etcdctl),
            "RUNBOOK_UNITS": str(self._server.port),
            "RUNBOOK_HOST": host.name if host else "",
            "RUNBOOK_QUORATE": str(binary_under_test()),
            "RUNBOOK_DIR": str(host.dir) if host else "",
            "RUNBOOK_IDENTITY": json.dumps(host.identity if host else []),
            "RUNBOOK_CERTIFICATES": json.dumps(defaults),
            "RUNBOOK_ENDPOINT": host.client_url if host and host.configuration.exists() else "",
        }

    def _attempt(self, *words, members=None, stdin=""):
        chosen = members or [host for host in self.hosts.values() if host.daemon.process and host.daemon.process.poll() is None]
        endpoints = ",".join(host.client_url for host in chosen)
        return subprocess.run(
            [str(self.path / "etcdctl"), f"--endpoints={endpoints}", *DEADLINE_FLAGS, *map(str, words)], capture_output=True, text=True,
            input=stdin, timeout=2 * DEADLINE, env=self.environment(chosen[0]),
        )  # fmt: skip

    def ctl(self, *words, **options):
        """etcdctl with the members that run, or those named, as endpoints."""
        done = self._attempt(*words, **options)
        assert done.returncode == 0, (words, done.stdout, done.stderr)
        return done.stdout

    def await_health(self, members=None):
        """After a member was killed or promoted, which the others take a moment to notice."""

        def health():
            return self._attempt(*ATTEMPT_FLAGS, "endpoint", "health", members=members)

        poll(lambda: health().returncode == 0, health, 0.2)

    def agree(self, names, **expected):
        """These are the members, all of them voters; they hold the same, and the expected keys are there."""
        members = [self.hosts[name] for name in names]
        assert [host.name for host in members if not host.enabled] == [], "these would not start after a reboot"

        def listed(host):
            found = json.loads(self.ctl("member", "list", "-w", "json", members=[host]))["members"]
            return sorted((each.get("name", ""), each.get("isLearner", False)) for each in found)

        voters = [(name, False) for name in names]
        poll(lambda: listed(members[0]) == voters, lambda: f"{voters}, but {listed(members[0])}", 0.2)
        self.await_health(members)
        for host in members:
            assert listed(host) == voters
            for key, value in expected.items():
                assert self.ctl("get", key, "--print-value-only", members=[host]) == value + "\n"
        hashes = json.loads(self.ctl("endpoint", "hashkv", "-w", "json", members=members))
        assert len({each["HashKV"]["hash"] for each in hashes}) == 1, hashes


class Units(socketserver.ThreadingTCPServer):
    """What the pages ask systemd for, done to this test's processes."""

    daemon_threads = True

    def __init__(self, hosts):
        self.hosts = hosts
        super().__init__(("127.0.0.1", 0), UnitRequest)
        self.port = self.server_address[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def close(self):
        self.shutdown()
        self.server_close()


class UnitRequest(socketserver.StreamRequestHandler):
    def handle(self):
        name, *words = json.loads(self.rfile.readline())
        try:
            answer = self.server.hosts[name].obey(words)
            self.wfile.write(json.dumps([0, answer]).encode())
        except Exception as error:
            self.wfile.write(json.dumps([1, f"{type(error).__name__}: {error}"]).encode())
