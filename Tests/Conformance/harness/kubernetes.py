"""Kubernetes' own programs, which `Tests/Conformance/fetch-kubernetes` installs."""

import os
import pathlib
import shutil
import subprocess

import pytest

from . import releases
from .daemon import clean_environment, free_ports, poll
from .timing import DEADLINE

FOLDER = pathlib.Path(os.environ.get("KUBERNETES_DIR") or releases.ROOT / ".build" / "kubernetes" / "bin")
SERVER, CLIENT, CONTROLLERS = (
    shutil.which(name, path=f"{FOLDER}:{os.environ['PATH']}") for name in ("kube-apiserver", "kubectl", "kube-controller-manager")
)
MARKS = [
    pytest.mark.slow,
    pytest.mark.skipif(not (SERVER and CLIENT and CONTROLLERS), reason="kube-apiserver and kubectl are not installed"),
]


class ControlPlane:
    """kube-apiserver in front of the given endpoints."""

    def __init__(self, endpoints, folder, *flags):
        self.folder, self.controllers = folder, None
        folder.mkdir()
        (self.port,) = free_ports(1)
        subprocess.run(["openssl", "genrsa", "-out", folder / "key", "2048"], check=True, capture_output=True)
        (folder / "tokens").write_text("secret,admin,1,system:masters\n")
        self.log = open(folder / "log", "w")  # noqa: SIM115
        self.process = subprocess.Popen(
            [
                SERVER,
                f"--etcd-servers={endpoints}",
                "--service-account-issuer=https://test",
                f"--service-account-key-file={folder}/key",
                f"--service-account-signing-key-file={folder}/key",
                "--service-cluster-ip-range=10.0.0.0/24",
                f"--cert-dir={folder}",
                "--bind-address=127.0.0.1",
                "--advertise-address=127.0.0.1",
                f"--secure-port={self.port}",
                "--authorization-mode=AlwaysAllow",
                f"--token-auth-file={folder}/tokens",
                "--disable-admission-plugins=ServiceAccount",
                *flags,
            ],
            stdout=self.log,
            stderr=self.log,
            env=clean_environment(),
        )
        poll(
            lambda: self.run("get", "--raw", "/readyz", check=False).returncode == 0,
            "a kube-apiserver that is ready",
            interval=0.5,
        )

    def run(self, *words, typed=None, check=True):
        command = [
            CLIENT,
            f"--server=https://127.0.0.1:{self.port}",
            "--insecure-skip-tls-verify",
            "--token=secret",
            *map(str, words),
        ]
        return subprocess.run(
            command,
            input=typed,
            capture_output=True,
            text=True,
            timeout=DEADLINE,
            check=check,
            env=clean_environment() | {"HOME": str(self.folder)},
        )

    def start_controllers(self):
        for words in (
            ["set-cluster", "test", f"--server=https://127.0.0.1:{self.port}", "--insecure-skip-tls-verify"],
            ["set-credentials", "admin", "--token=secret"],
            ["set-context", "test", "--cluster=test", "--user=admin"],
            ["use-context", "test"],
        ):
            self.run("config", f"--kubeconfig={self.folder}/kubeconfig", *words)
        flags = [
            f"--kubeconfig={self.folder}/kubeconfig",
            "--leader-elect=false",
            "--secure-port=0",
            f"--flex-volume-plugin-dir={self.folder}/plugins",
        ]
        self.controllers = subprocess.Popen([CONTROLLERS, *flags], stdout=self.log, stderr=self.log, env=clean_environment())

    def close(self):
        for process in filter(None, [self.controllers, self.process]):
            process.kill()
            process.wait()
        self.log.close()
