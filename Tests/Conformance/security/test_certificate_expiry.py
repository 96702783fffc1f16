"""Certificate expiry in the metrics, the status commands, systemd's status line and the log."""

import contextlib
import json
import pathlib
import re
import subprocess
import time

from harness import web
from harness.daemon import clean_environment, free_ports, poll, quorate
from harness.notify_socket import NotifySocket
from harness.pki import LOOPBACK, Pair, openssl
from harness.timing import DEADLINE

DAY = 86400


class Issuer:
    """Issues certificates with any period of validity."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder = folder
        self.now = int(time.time())
        self.configuration = folder / "ca.cnf"
        self.configuration.write_text(
            f"[ca]\ndefault_ca=this\n[this]\ndatabase={folder}/index.txt\nnew_certs_dir={folder}\nrand_serial=yes\n"
            "unique_subject=no\ndefault_md=sha256\npolicy=any\n[any]\ncommonName=optional\norganizationName=optional\n"
            f"[authority]\nbasicConstraints=critical,CA:TRUE\n[leaf]\nsubjectAltName={LOOPBACK}\n"
        )
        (folder / "index.txt").touch()

    def issue(self, name: str, days: int, parent: Pair | None = None, kind: str = "leaf") -> Pair:
        """Valid from 400 days ago until `days` from now; self-signed without a parent. All root CAs have the same subject."""
        pair = Pair(self.folder / f"{name}.crt", self.folder / f"{name}.key")
        request = self.folder / f"{name}.csr"
        curve = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        openssl("req", *curve, "-keyout", pair.key, "-out", request, "-subj", f"/O={name if parent else 'root'}")
        start, end = (time.strftime("%y%m%d%H%M%SZ", time.gmtime(self.at(each))) for each in (-400, days))
        signer = ["-cert", parent.certificate, "-keyfile", parent.key] if parent else ["-selfsign", "-keyfile", pair.key]
        openssl(
            "ca", "-batch", "-notext", "-config", self.configuration, *signer, "-in", request, "-out", pair.certificate,
            "-startdate", start, "-enddate", end, "-extensions", kind if parent else "authority",
        )  # fmt: skip
        return pair

    def at(self, days: int) -> int:
        return self.now + days * DAY

    def bundle(self, name: str, *pairs: Pair) -> pathlib.Path:
        path = self.folder / name
        path.write_text("".join(pair.certificate.read_text() for pair in pairs))
        return path

    def days_left(self, port: int, daemon: str) -> dict[str, float]:
        """The metric by use, in days from the test's start; empty until the daemon serves it."""
        with contextlib.suppress(OSError, AssertionError, KeyError):
            samples = web.metrics(port)[f"quorate_{daemon}_certificate_expiry_timestamp_seconds"][2]
            return {labels.split('"')[1]: (value - self.now) / DAY for labels, value in samples.items()}
        return {}


def run(*arguments: object) -> tuple[int, str]:
    command = [quorate().command[0], *map(str, arguments)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE, env=clean_environment(), check=False)
    return done.returncode, done.stdout


def wait_for_status(arguments: list[object], code: int, pattern: str) -> None:
    def matches() -> bool:
        found, text = run(*arguments)
        return found == code and re.search(pattern, text) is not None

    poll(matches, lambda: run(*arguments), 0.2)


def logged_uses(log: str, message: str) -> list[str]:
    return [json.loads(line)["use"] for line in log.splitlines() if f'"msg":"{message}' in line]


def test_a_member_reports_the_certificates_in_use(daemons, tmp_path):
    issuer = Issuer(tmp_path)
    retired, root, successor = (issuer.issue(name, days) for name, days in (("retired", -5), ("root", 1000), ("next", 3000)))
    middle = issuer.issue("middle", 500, root, "authority")
    leaf = issuer.issue("leaf", 20, middle)
    served = Pair(issuer.bundle("served.crt", leaf, middle), leaf.key)
    peer, dialing = issuer.issue("peer", 100, root), issuer.issue("dialing", 200, root)
    trusted = issuer.bundle("trusted.crt", retired, root, successor)
    (port,) = free_ports(1)
    flags = {
        "cert-file": served.certificate, "key-file": served.key, "listen-metrics-urls": f"http://127.0.0.1:{port}",
        "peer-cert-file": peer.certificate, "peer-key-file": peer.key, "peer-trusted-ca-file": trusted,
        "peer-client-cert-file": dialing.certificate, "peer-client-key-file": dialing.key,
    }  # fmt: skip
    with contextlib.closing(NotifySocket(tmp_path / "notify")) as systemd:
        arguments = [f"--{name}={value}" for name, value in flags.items()]
        member = daemons(quorate(), "member", flags=arguments, environment=systemd.environment, peer_scheme="https")
        member.client_scheme = "https"
        member.spawn()
        status = ["status", f"http://127.0.0.1:{port}"]

        def wait_for(clients: dict[str, int]) -> None:
            expected = {"peer": 100, "peer-ca": 1000, "peer-client": 200, "peer-client-ca": 1000} | clients
            poll(lambda: issuer.days_left(port, "server") == expected, lambda: issuer.days_left(port, "server"), 0.2)

        wait_for({"client": 20, "client-chain": 500})
        wait_for_status(status, 0, r"^healthy .*, client certificate expires in 19 days$")
        systemd.wait(lambda message: "client certificate expires in 19 days" in message.get("STATUS", ""))

        served.replace_by(issuer.issue("expired", -3, root))
        wait_for({"client": -3})
        wait_for_status(status, 1, r"^UNHEALTHY .*CERTIFICATE EXPIRED \(client\)")
        wait_for_status(["status", "--cacert", root.certificate, member.client_url], 1, r"^UNHEALTHY .*has expired")
        systemd.wait(lambda message: message.get("STATUS", "").startswith("CERTIFICATE EXPIRED (client)"))
        for path in ("/livez", "/readyz", "/health"):
            poll(lambda path=path: web.request(port, path).status == 200, path)

        # A certificate without its key is not loaded, so the expired one is still in use.
        renewed, start = issuer.issue("renewed", 90, root), len(member.log_text())
        served.replace_by(Pair(renewed.certificate, peer.key))
        poll(lambda: "failed to reload client TLS files" in member.log_text(start), member.log_tail)
        wait_for({"client": -3})

        served.replace_by(renewed)
        wait_for({"client": 90})
        wait_for_status(status, 0, r"^healthy .*, client certificate expires in 89 days$")
    poll(lambda: logged_uses(member.log_text(), "certificate expires soon") == ["client"], member.log_tail)
    poll(lambda: logged_uses(member.log_text(), "certificate has expired") == ["client"], member.log_tail)


def test_a_proxy_reports_the_certificates_in_use(daemons, proxies, tmp_path):
    issuer = Issuer(tmp_path)
    root, other, last = (issuer.issue(name, days) for name, days in (("root", 1000), ("other", -5), ("last", 2000)))
    listener, upstream = issuer.issue("listener", 100, root), issuer.issue("upstream", 10, root)
    flags = [
        "--cert-file", listener.certificate, "--key-file", listener.key,
        "--trusted-ca-file", issuer.bundle("clients.crt", other, last),
        "--cert", upstream.certificate, "--key", upstream.key, "--cacert", root.certificate,
    ]  # fmt: skip
    member = daemons(quorate(), "member").start()
    proxy = proxies([member.client_url], *flags, mode="http", scheme="https")
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    assert issuer.days_left(proxy.pages, "proxy") == {"listener": 100, "listener-ca": 2000, "upstream": 10, "upstream-ca": 1000}
    status, table = ["status", f"http://127.0.0.1:{proxy.pages}"], ["proxy", "status", "--data-dir", proxy.folder / "data"]
    wait_for_status(status, 0, r"^healthy .*, upstream certificate expires in 9 days$")
    wait_for_status(table, 0, r"\nupstream certificate expires in 9 days\nlistener certificate expires in 99 days\n")
    upstream.replace_by(issuer.issue("expired", -3, root))
    wait_for_status(status, 1, r"^UNHEALTHY .*CERTIFICATE EXPIRED \(upstream\)")
    wait_for_status(table, 0, r"\nupstream certificate EXPIRED 3 days ago\n")
    poll(lambda: logged_uses(proxy.log.read_text(), "certificate has expired") == ["upstream"], proxy.log_tail)
    assert logged_uses(proxy.log.read_text(), "certificate expires soon") == ["upstream"]
