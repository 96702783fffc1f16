"""A member whose ports speak TLS, and clients for it."""

import contextlib
import http.client
import json
import re
import socket
import ssl
import subprocess

from .daemon import clean_environment, poll
from .pki import openssl
from .timing import DEADLINE


class Member:
    """A daemon whose client port speaks TLS, and etcdctl for it."""

    def __init__(self, daemon, reference, url=None):
        self.daemon = daemon
        self.etcdctl_binary = reference.etcdctl
        self.url = url or f"https://127.0.0.1:{daemon.client_port}"

    def start(self):
        start = len(self.daemon.log_text())
        self.daemon.spawn(self.arguments())
        self.wait_for("ready to serve client requests", start)
        return self

    def arguments(self):
        flags = self.daemon.arguments()
        for name in ("--listen-client-urls", "--advertise-client-urls"):
            flags[flags.index(name) + 1] = self.url
        return flags

    def wait_for(self, text, start=0):
        def said():
            assert self.daemon.process.poll() is None, self.daemon.log_tail()
            return text in self.daemon.log_text(start)

        poll(said, lambda: f"{text!r} in the log:\n{self.daemon.log_tail()}")

    def etcdctl(self, *arguments, ca=None, pair=None, url=None, timeout=f"{DEADLINE}s", text=None):
        """(exit status, standard output, standard error)"""
        flags = ["--endpoints", url or self.url, "--command-timeout", timeout, "--dial-timeout", timeout]
        if ca:
            flags += ["--cacert", str(ca)]
        if pair:
            flags += ["--cert", str(pair.certificate), "--key", str(pair.key)]
        done = subprocess.run(
            [self.etcdctl_binary, *flags, *arguments], input=text, capture_output=True, text=True, timeout=2 * DEADLINE,
            env=clean_environment() | {"ETCDCTL_API": "3"},
        )  # fmt: skip
        return done.returncode, done.stdout, done.stderr

    def await_rejection(self, error, **options):
        """Until an etcdctl that fails has left this error in the log. On a busy machine one may give up before it has connected."""
        start = len(self.daemon.log_text())

        def is_logged():
            assert self.etcdctl("get", "a", timeout="1s", **options)[0] != 0
            return error in [line["error"] for line in self.rejections(start)]

        poll(is_logged, self.daemon.log_tail)

    def rejections(self, start=0):
        """The error texts of rejected connections."""
        lines = [json.loads(line) for line in self.daemon.log_text(start).splitlines() if line.startswith("{")]
        return [line for line in lines if line["msg"].startswith("rejected connection on client endpoint")]


def get(url, context=None, path="/health"):
    """Status and body of one HTTPS request."""
    host = re.sub("^https?://", "", url)
    connection = http.client.HTTPSConnection(host, context=context, timeout=DEADLINE)
    with contextlib.closing(connection):
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def served_certificate(port, pki, pair=None):
    """The name in the certificate that a new connection gets."""
    context = pki.authority.context(pair)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection(("127.0.0.1", port), 20) as connection, context.wrap_socket(connection) as wrapped:
        der = wrapped.getpeercert(binary_form=True)
    return openssl("x509", "-noout", "-subject", "-nameopt", "multiline", text=ssl.DER_cert_to_PEM_cert(der))


def passes_peer_port(host, pair, version=ssl.TLSVersion.TLSv1_3):
    """The second connection offers the session of the first."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
    context.load_cert_chain(pair.certificate, pair.key)
    session, responses = None, []
    for _ in range(2):
        with (
            socket.create_connection((host.address, host.peer_port), DEADLINE) as plain,
            contextlib.suppress(ssl.SSLError, ConnectionError),
            context.wrap_socket(plain, session=session) as secure,
        ):
            session = secure.session
            secure.sendall(b"GET /members HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
            responses.append(secure.recv(100))
    return any(responses)
