"""Certificates from an operator's intermediate CA verify, or are not issued."""

import socket

from harness.pki import Authority, Pair, openssl
from harness.timing import DEADLINE


def intermediate(root, name, extension):
    """The flags of init for a new intermediate."""
    key, certificate = root.folder / f"{name}.key", root.folder / f"{name}.pem"
    openssl(
        "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", key, "-out", certificate,
        "-days", 30, "-CA", root.certificate, "-CAkey", root.key, "-subj", f"/CN={name}",
        "-addext", "basicConstraints=critical,CA:TRUE", "-addext", extension,
    )  # fmt: skip
    certificate.write_text(certificate.read_text() + root.certificate.read_text())
    return "--ca-cert", certificate, "--ca-key", key


def test_a_constrained_intermediate_works_or_is_refused(hosts, tmp_path):
    root, first, outside = Authority(tmp_path / "root"), hosts.new(), hosts.new()
    assert "lacks clientAuth" in first.init(*intermediate(root, "servers", "extendedKeyUsage=serverAuth"), code=1).stderr
    limits = f"nameConstraints=critical,permitted;DNS:example.com,permitted;IP:{first.address}/255.255.255.255"
    flags = intermediate(root, "limited", limits)
    assert "name constraints" in outside.init(*flags, code=1).stderr
    first.init(*flags)
    # Earlier releases wrote no chain.
    (first.pki / "server.pem").write_text(openssl("x509", "-in", first.pki / "server.pem"))
    first.start()("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    context = root.context(Pair(tmp_path / "app/cert.pem", tmp_path / "app/key.pem"))
    with socket.create_connection((first.address, first.client_port), DEADLINE) as plain:
        context.wrap_socket(plain, server_hostname=first.address).close()
    assert "name constraints" in first("cert", "issue", "--client", "app.other.org", "--out", tmp_path / "x", code=1).stderr
    assert "name constraints" in outside.join(first.invite(), code=1).stderr
    assert "admitted a member" not in first.log_text()
