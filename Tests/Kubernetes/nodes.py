"""Hosts with containerd, each in its own namespaces and cgroups, on a network that is not connected to this machine's."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from images import Image

from harness import releases
from harness.daemon import poll

#: The limit of every command and wait. A control plane is slow on a busy machine.
SECONDS = 420
HERE = Path(__file__).parent
PROGRAMS = releases.ROOT / ".build/kubernetes-nodes"
NUMBERS = range(1, 4)
ENVIRONMENT = {
    # A test may put links to another release's programs into /root/bin.
    "PATH": "/root/bin:/opt/kubernetes/current/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/root",
    "KUBECONFIG": "/etc/kubernetes/admin.conf",
}
Result = subprocess.CompletedProcess[str]
Value = TypeVar("Value")


def run(entry: list[str], *command: object, check: bool = True, stdin: str = "") -> Result:
    """`entry` is the command that enters the namespaces."""
    words = list(map(str, command))
    done = subprocess.run(
        entry + words, input=stdin, capture_output=True, text=True, timeout=SECONDS, env=ENVIRONMENT, check=False
    )
    assert not check or done.returncode == 0, f"{' '.join(words)}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done


def wait(condition: Callable[[], Value], what: str | Callable[[], str]) -> Value:
    return poll(condition, what, 1, seconds=SECONDS)


def hold(*command: object) -> subprocess.Popen[str]:
    """Starts a command that prints "up", and then runs until its input ends."""
    process = subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=ENVIRONMENT)
    assert process.stdout.readline() == "up\n", f"{command} failed"
    return process


def own_cgroups() -> list[Path]:
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return [Path("/sys/fs/cgroup", names.removeprefix("name="), path.lstrip("/")) for _, names, path in lines if names]


class Node:
    """nodeNUMBER, at 10.0.8.NUMBER. Its pods are in 10.244.NUMBER.0/24."""

    def __init__(self, network: "Network", number: int) -> None:
        self.network, self.number = network, number
        self.name, self.address = f"node{number}", f"10.0.8.{number}"
        self.disk = network.folder / self.name
        self.home = self.disk / "home"
        self.cgroups = [parent / f"quorate-test-{os.getpid()}-{self.name}" for parent in own_cgroups()]
        self.process: subprocess.Popen[str] | None = None
        self.children: list[subprocess.Popen[bytes]] = []

    def boot(self) -> None:
        for cgroup in self.cgroups:
            cgroup.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (cgroup / name).exists():
                    (cgroup / name).write_text((cgroup.parent / name).read_text())
            # By default a whole node would get the CPU time of one busy thread.
            if (cgroup / "cpu.shares").exists():
                (cgroup / "cpu.shares").write_text("3072")
        mounts = [f"/opt/kubernetes={PROGRAMS}", f"/shared={self.network.shared}"]
        unshare = ["unshare", "--cgroup", "--ipc", "--mount", "--net", "--pid", "--uts", "--kill-child"]
        self.process = hold(*self.in_cgroups(), *unshare, HERE / "boot-node", self.disk, self.number, *mounts)
        self.init = int(Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text())
        self.network.ip(f"link add {self.name} type veth peer name eth0 netns {self.init}", f"link set {self.name} master lan up")
        commands = ["link set lo up", "link set eth0 up", f"address add {self.address}/24 dev eth0"]
        commands += [f"route add 10.244.{other}.0/24 via 10.0.8.{other}" for other in NUMBERS if other != self.number]
        self.run("ip", "-batch", "-", stdin="\n".join([*commands, "route add default via 10.0.8.254"]))
        self.shell("echo 1 > /proc/sys/net/ipv4/ip_forward")
        wait(lambda: self.succeeds("ctr", "version"), "containerd starts")

    def close(self) -> None:
        if self.process:
            self.process.communicate(timeout=SECONDS)
        for child in self.children:
            child.wait(SECONDS)
        wait(self.remove_cgroups, "the node's cgroups are empty")
        # Gigabytes of images. The logs remain for diagnosis.
        shutil.rmtree(self.disk / "lib/containerd", ignore_errors=True)

    def remove_cgroups(self) -> bool:
        for cgroup in self.cgroups:
            for directory, _, _ in os.walk(cgroup, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
        return not any(cgroup.exists() for cgroup in self.cgroups)

    def in_cgroups(self) -> list[str]:
        return ["sh", "-ec", "".join(f"echo $$ > {cgroup}/cgroup.procs; " for cgroup in self.cgroups) + 'exec "$@"', "sh"]

    def inside(self) -> list[str]:
        namespaces = ["--cgroup", "--ipc", "--mount", "--net", "--pid", "--uts"]
        home = f"/proc/{self.init}/root/root"
        return [*self.in_cgroups(), "nsenter", f"--target={self.init}", *namespaces, "--root", f"--wd={home}"]

    def run(self, *command: object, check: bool = True, stdin: str = "") -> Result:
        """Runs a command in the node's /root."""
        return run(self.inside(), *command, check=check, stdin=stdin)

    def succeeds(self, *command: object) -> bool:
        return self.run(*command, check=False).returncode == 0

    def shell(self, script: str) -> str:
        return self.run("bash", "-euo", "pipefail", "-c", script).stdout

    def start(self, log: str, *command: object) -> subprocess.Popen[bytes]:
        """Runs a command in the background, until the node stops at the latest. Its input is a pipe."""
        with (self.disk / "log" / log).open("wb") as file:
            words = [*self.inside(), *map(str, command)]
            self.children.append(subprocess.Popen(words, stdin=subprocess.PIPE, stdout=file, stderr=file, env=ENVIRONMENT))
        return self.children[-1]

    def load(self, image: Image) -> None:
        shutil.copy(image.archive, self.home / "image.tar")
        self.shell("ctr -n k8s.io images import image.tar; rm image.tar")


class Network:
    """A switch with its nodes. All nodes have `shared` as /shared."""

    def __init__(self, folder: Path) -> None:
        assert os.geteuid() == 0, "these tests need root"
        assert own_cgroups(), "these tests need cgroup v1: boot with systemd.unified_cgroup_hierarchy=0"
        self.folder = folder
        self.shared = folder / "shared"
        self.nodes: list[Node] = []
        self.switch = hold("unshare", "--net", "sh", "-c", "echo up; exec cat")
        self.ip("link add name lan up type bridge", "address add 10.0.8.254/24 dev lan")

    def ip(self, *commands: str) -> None:
        run(["nsenter", f"--target={self.switch.pid}", "--net"], "ip", "-batch", "-", stdin="\n".join(commands))

    def add_node(self) -> Node:
        self.nodes.append(Node(self, NUMBERS[len(self.nodes)]))
        self.nodes[-1].boot()
        return self.nodes[-1]

    def lose_last_node(self) -> None:
        """The node loses its link and stops. The next node gets its name and address, and a new disk."""
        node = self.nodes.pop()
        with contextlib.closing(node):
            self.ip(f"link delete {node.name}")
        node.disk.rename(node.disk.with_name(f"{node.name}-lost-{node.init}"))

    def close(self) -> None:
        with contextlib.ExitStack() as stack:
            stack.callback(self.switch.communicate)
            for node in self.nodes:
                stack.callback(node.close)
