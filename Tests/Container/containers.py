"""Runs the image with runc, as a container engine would, in network namespaces that are not connected to the host."""

import copy
import json
import os
import subprocess
from pathlib import Path

from harness.daemon import poll
from harness.timing import DEADLINE

Result = subprocess.CompletedProcess[str]


def run(*command: object, check: bool = True) -> Result:
    arguments = list(map(str, command))
    done = subprocess.run(arguments, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE, check=False)
    assert not check or done.returncode == 0, f"{arguments}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    return done


class Host:
    """A network namespace with the address 10.0.8.NUMBER, which the name nodeNUMBER resolves to."""

    def __init__(self, namespace: str, number: int) -> None:
        self.namespace = namespace
        self.name = f"node{number}"
        self.address = f"10.0.8.{number}"

    def probe(self, request: dict) -> bool:
        """Sends a Kubernetes httpGet probe."""
        url = "http://{host}:{port}{path}".format(**request)
        return run("ip", "netns", "exec", self.namespace, "curl", "--noproxy", "*", "-fm", 15, url, check=False).returncode == 0


class Container:
    def __init__(self, runc: list[str], bundle: Path) -> None:
        self.runc = runc
        self.name = f"quorate-{os.getpid()}-{bundle.name}"
        self.log_path = bundle / "log"
        with self.log_path.open("w") as log:
            command = [*runc, "run", "--bundle", bundle, self.name]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log(self) -> str:
        return self.log_path.read_text()

    def execute(self, *command: object, check: bool = True) -> Result:
        return run(*self.runc, "exec", self.name, *command, check=check)

    def await_success(self, *command: object) -> None:
        poll(lambda: self.is_running() and self.execute(*command, check=False).returncode == 0, self.log, 0.2)

    def await_probe(self, host: Host, probe: dict) -> None:
        poll(lambda: self.is_running() and host.probe(probe["httpGet"]), self.log, 0.2)

    def is_running(self) -> bool:
        assert self.process.poll() is None, self.log()
        return True

    def status(self, field: str) -> list[str]:
        """A line of the main process's /proc/PID/status."""
        pid = json.loads(run(*self.runc, "state", self.name).stdout)["pid"]
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
        return next(line.split()[1:] for line in lines if line.startswith(field + ":"))

    def finish(self) -> str:
        assert self.process.wait(DEADLINE) == 0, self.log()
        return self.log()

    def stop(self) -> None:
        run(*self.runc, "kill", self.name, "TERM")
        self.finish()


class Engine:
    """Every container has a read-only root and no capabilities."""

    def __init__(self, unpacked: Path, folder: Path) -> None:
        self.folder = folder
        self.runc = ["runc", "--root", str(folder / "runc")]
        self.template = json.loads((unpacked / "config.json").read_text())
        self.template["root"] = {"path": str(unpacked / "rootfs"), "readonly": True}
        self.containers: list[Container] = []
        self.namespaces: list[str] = []
        self.hosts_file = folder / "hosts"
        self.hosts_file.write_text("127.0.0.1 localhost\n" + "".join(f"10.0.8.{n} node{n}\n" for n in range(1, 10)))
        self.hosts_file.chmod(0o644)
        self.switch = self.namespace("switch")
        run("ip", "-n", self.switch, "link", "add", "name", "lan", "up", "type", "bridge")

    def close(self) -> None:
        for container in self.containers:
            run(*self.runc, "delete", "--force", container.name, check=False)
            container.process.kill()
            container.process.wait()
        for namespace in self.namespaces:
            run("ip", "netns", "delete", namespace)

    def namespace(self, suffix: object) -> str:
        name = f"quorate-image-{os.getpid()}-{suffix}"
        run("ip", "netns", "add", name)
        self.namespaces.append(name)
        return name

    def host(self, number: int) -> Host:
        host = Host(self.namespace(number), number)
        run("ip", "-n", self.switch, "link", "add", host.name, "type", "veth", "peer", "name", "eth0", "netns", host.namespace)
        run("ip", "-n", self.switch, "link", "set", host.name, "master", "lan", "up")
        run("ip", "-n", host.namespace, "address", "add", f"{host.address}/24", "dev", "eth0")
        for interface in ("lo", "eth0"):
            run("ip", "-n", host.namespace, "link", "set", interface, "up")
        return host

    def volume(self, name: str, user: int = 0, files: dict[str, Path] | None = None) -> Path:
        path = self.folder / name
        path.mkdir(mode=0o700)
        for file, source in (files or {}).items():
            (path / file).write_bytes(source.read_bytes())
        for each in [path, *path.iterdir()]:
            os.chown(each, user, user)
        return path

    def start(
        self,
        host: Host,
        command: list[str] | None = None,
        user: int = 0,
        volumes: dict[str, Path] | None = None,
        read_only: dict[str, Path] | None = None,
        environment: dict[str, str] | None = None,
    ) -> Container:
        """Without a command, runs the image's own."""
        spec = copy.deepcopy(self.template)
        process = spec["process"]
        process |= {"terminal": False, "user": {"uid": user, "gid": user}, "capabilities": {}, "noNewPrivileges": True}
        process["args"] = command or process["args"]
        process["env"] += [f"{name}={value}" for name, value in (environment or {}).items()]
        spec["hostname"] = host.name
        for namespace in spec["linux"]["namespaces"]:
            if namespace["type"] == "network":
                namespace["path"] = f"/run/netns/{host.namespace}"
        for access, mounts in (("rw", volumes or {}), ("ro", {"/etc/hosts": self.hosts_file} | (read_only or {}))):
            for target, source in mounts.items():
                spec["mounts"].append({"destination": target, "type": "bind", "source": str(source), "options": ["bind", access]})
        bundle = self.folder / f"container{len(self.containers)}"
        bundle.mkdir()
        (bundle / "config.json").write_text(json.dumps(spec))
        self.containers.append(Container(self.runc, bundle))
        return self.containers[-1]
