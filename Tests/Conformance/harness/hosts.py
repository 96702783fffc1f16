"""Hosts that `quorate init` and `join` set up with --dir, each on a loopback address of its own."""

import contextlib
import json
import pathlib
import signal
import subprocess
import threading
from collections.abc import Iterator

import grpc

from .client import Client
from .daemon import clean_environment, free_ports, poll, quorate
from .elections import campaign_if_alone
from .timing import ATTEMPT_FLAGS, DEADLINE, DEADLINE_FLAGS, STABLE, as_settings

Result = subprocess.CompletedProcess[str]


def run(*words: object, code: int | None = 0, env: dict[str, str] | None = None, program: str = "") -> Result:
    """Runs quorate. With code=None any exit code is accepted."""
    command = [program or quorate().command[0], *map(str, words)]
    try:
        done = subprocess.run(
            command, capture_output=True, text=True, timeout=2 * DEADLINE, env=clean_environment() | (env or {}), check=False
        )
    except subprocess.TimeoutExpired as error:
        # The last lines say what the command was waiting for.
        error.add_note(f"{(error.stdout or b'').decode()}{(error.stderr or b'').decode()}")
        raise
    assert code is None or done.returncode == code, f"{words[0]}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done


class Host:
    def __init__(self, folder: pathlib.Path, name: str, address: str) -> None:
        self.folder = folder
        self.name = name
        self.address = address
        self.client_port, self.peer_port = free_ports(2)
        self.process: subprocess.Popen[bytes] | None = None
        self.log = folder.with_suffix(".log")
        self.pki = folder / "pki"
        #: Another release, for the host's daemon and commands.
        self.program = ""
        #: Added for the host's daemon and commands.
        self.environment: dict[str, str] = {}
        self.timing: list[str] = STABLE

    @property
    def endpoint(self) -> str:
        return f"{self.address}:{self.client_port}"

    @property
    def flags(self) -> list[object]:
        return ["--name", self.name, "--address", self.address, "--client-port", self.client_port, "--peer-port", self.peer_port]

    def __call__(self, *words: object, code: int | None = 0, env: dict[str, str] | None = None) -> Result:
        return run(*words, "--dir", self.folder, code=code, env=self.environment | (env or {}), program=self.program)

    def init(self, *flags: object, code: int | None = 0, env: dict[str, str] | None = None) -> Result:
        return self("init", *self.flags, *flags, code=code, env=env)

    def join(self, token: str, *flags: object, code: int | None = 0, env: dict[str, str] | None = None) -> Result:
        return self("join", token, *self.flags, *flags, code=code, env=env)

    def invite(self, role: str = "member", *flags: object) -> str:
        return self("invite", role, "--quiet", *flags).stdout.strip()

    def configure(self, line: str) -> None:
        with (self.folder / "member.yaml").open("a") as file:
            file.write(line + "\n")

    def configure_backups(self, **settings: object) -> None:
        file, new = self.folder / "backup.yaml", {key.replace("_", "-"): value for key, value in settings.items()}
        kept = [line for line in file.read_text().splitlines() if line.partition(":")[0] not in new]
        file.write_text("\n".join([*kept, *(f"{key}: {value}" for key, value in new.items()), ""]))

    def backup(self, *words: object, code: int | None = 0) -> Result:
        return run("backup", *words, "--config-file", self.folder / "backup.yaml", code=code, env=self.environment)

    @contextlib.contextmanager
    def backing_up(self) -> Iterator[subprocess.Popen[bytes]]:
        """Runs the backup service, and kills it at the end."""
        command = [quorate().command[0], "backup", "run", "--config-file", self.folder / "backup.yaml"]
        with subprocess.Popen(command, env=clean_environment() | self.environment) as service:
            try:
                yield service
            finally:
                service.kill()

    def value(self, key: str = "k") -> str:
        return self.ctl("get", key, "--print-value-only").stdout.strip()

    def _configure_timing(self) -> None:
        """Unless `join` has copied it. The first line marks a generated file, and tests append to the last section."""
        file = self.folder / "member.yaml"
        first, _, rest = file.read_text().partition("\n")
        if lines := [f"{key}: {value}" for key, value in as_settings(self.timing).items() if f"{key}:" not in rest]:
            file.write_text("\n".join([first, *lines, rest]))

    def spawn(self, role: str = "member") -> subprocess.Popen[bytes]:
        if role == "member":
            self._configure_timing()
        command = [self.program or quorate().command[0], role, "--config-file", self.folder / f"{role}.yaml"]
        with self.log.open("ab") as log:
            environment = clean_environment() | self.environment
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
        return self.process

    def start(self, role: str = "member") -> "Host":
        """Returns once the member has announced itself to the cluster, or the proxy listens."""
        line = "ready to serve client requests" if role == "member" else "serving clients"
        earlier = self.log_text()
        process = self.spawn(role)

        def is_ready() -> bool:
            assert process.poll() is None, self.log_text()
            if self.log_text().count(line) > earlier.count(line):
                return True
            if role == "member" and self.timing is STABLE:
                campaign_if_alone(self.folder / "member.yaml", earlier)
            return False

        poll(is_ready, self.log_text, 0.05)
        return self

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def log_text(self) -> str:
        return self.log.read_text() if self.log.exists() else ""

    def ctl(self, *words: object, code: int | None = 0) -> Result:
        """As the backup service would, with the host's own certificate."""
        files = ["--cacert", self.pki / "client-ca.pem", "--cert", self.pki / "admin.pem", "--key", self.pki / "member.key"]
        return run(
            "ctl",
            "--endpoints",
            f"https://{self.endpoint}",
            *DEADLINE_FLAGS,
            *files,
            *words,
            code=code,
            env=self.environment,
        )

    def connect(self, certificate: pathlib.Path | None = None) -> Client:
        """To the member, with the directory that `cert issue` wrote, or else with the host's own certificate."""
        own = [self.pki / name for name in ("client-ca.pem", "member.key", "admin.pem")]
        files = [certificate / f"{name}.pem" for name in ("ca", "key", "cert")] if certificate else own
        return Client(self.endpoint, credentials=grpc.ssl_channel_credentials(*(file.read_bytes() for file in files)))

    def reload(self) -> None:
        done = self.log_text().count("reloaded the configuration")
        self.process.send_signal(signal.SIGHUP)
        poll(lambda: self.log_text().count("reloaded the configuration") > done, self.log_text)

    def members(self) -> list[tuple[str, bool]] | None:
        """Each member's name, and whether it is a learner."""
        done = self.ctl("member", "list", "-w", "json", *ATTEMPT_FLAGS, code=None)
        if done.returncode != 0:
            return None
        return sorted((each.get("name", ""), each.get("isLearner", False)) for each in json.loads(done.stdout)["members"])

    def member_id(self, name: str) -> str:
        """A member that has never started has an empty name."""
        members = json.loads(self.ctl("member", "list", "-w", "json").stdout)["members"]
        return next(f"{each['ID']:x}" for each in members if each.get("name", "") == name)

    def await_members(self, *voters: "Host", learners: tuple[str, ...] = ()) -> None:
        expected = sorted([(host.name, False) for host in voters] + [(name, True) for name in learners])
        poll(lambda: self.members() == expected, lambda: f"{expected}, but {self.members()}", 0.2)

    def await_health(self, count: int) -> None:
        self.ctl("wait", "--healthy", "--members", count, "--timeout", f"{DEADLINE}s")

    def is_leader(self) -> bool:
        status = json.loads(self.ctl("endpoint", "status", "-w", "json").stdout)[0]["Status"]
        return status.get("leader") == status["header"]["member_id"]


class Hosts:
    """Creates hosts on demand, and kills their processes at the end."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.all: list[Host] = []
        #: Of the hosts that are created from now on.
        self.environment: dict[str, str] = {}
        self.timing: list[str] = STABLE

    def __enter__(self) -> "Hosts":
        return self

    def __exit__(self, *_: object) -> None:
        for host in self.all:
            host.kill()

    def new(self) -> Host:
        number = len(self.all) + 1
        self.all.append(Host(self.folder / f"host{number}", f"node{number}", f"127.0.0.{10 + number}"))
        self.all[-1].environment = self.environment
        self.all[-1].timing = self.timing
        return self.all[-1]

    def clone(self, original: Host) -> Host:
        """Copies a stopped host. The files still name the original's address, and the ports stay the same."""
        host = self.new()
        host.name, host.client_port, host.peer_port = original.name, original.client_port, original.peer_port
        subprocess.run(["cp", "-a", original.folder, host.folder], check=True)
        for file in host.folder.glob("*.yaml"):
            file.write_text(file.read_text().replace(str(original.folder), str(host.folder)))
        return host

    def first(self, *flags: object) -> Host:
        host = self.new()
        host.init(*flags)
        return host.start()

    def joined(self, inviter: Host, *flags: object) -> Host:
        host = self.new()
        host.join(inviter.invite(), *flags)
        return host.start()

    def three(self, *flags: object) -> list[Host]:
        first = self.first(*flags)
        members = [first, self.joined(first), self.joined(first)]
        first.await_members(*members)
        first.await_health(3)
        return members

    def proxy(self, inviter: Host, *flags: object) -> Host:
        host = self.new()
        host.join(inviter.invite("proxy"), *flags)
        return host.start("proxy")


class Writes:
    def __init__(self) -> None:
        self.acknowledged: list[bytes] = []
        self.errors: list[str] = []

    def await_more(self) -> None:
        count = len(self.acknowledged)
        poll(lambda: len(self.acknowledged) > count + 3, lambda: f"writes succeed: {self.errors[-3:]}")


@contextlib.contextmanager
def writing(proxy: Host) -> Iterator[Writes]:
    """Writes through the proxy during the block, and then checks that no acknowledged write was lost."""
    writes, done = Writes(), threading.Event()

    def write(client: Client) -> None:
        while not done.wait(0.01):
            key = b"written/%d" % (len(writes.acknowledged) + len(writes.errors))
            try:
                client.put(key, b"v")
                writes.acknowledged.append(key)
            except grpc.RpcError as error:
                writes.errors.append(str(error.details()))

    with Client(proxy.endpoint, timeout=DEADLINE) as client:
        thread = threading.Thread(target=write, args=(client,))
        thread.start()
        try:
            writes.await_more()
            yield writes
            writes.await_more()
        finally:
            done.set()
            thread.join()
        stored = {each["key"] for each in client.range(b"written/", b"written0")["kvs"]}
    assert stored >= set(writes.acknowledged)
