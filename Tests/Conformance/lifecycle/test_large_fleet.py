"""Enrolment and the rotation of the CAs with many proxies behind one address."""

import contextlib
import http.client
import resource
import socket
import ssl

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.http2 import preface_then
from harness.timing import DEADLINE


@pytest.fixture
def member(hosts):
    return hosts.first()


@pytest.fixture
def identities(hosts, member, tmp_path):
    """Makes files with a key and a certificate like a joined proxy's, which is much faster than joining."""
    worker = hosts.new()
    worker.join(member.invite("proxy"))
    model = x509.load_pem_x509_certificate((worker.folder / "proxy/pki/cert.pem").read_bytes())
    signer = serialization.load_pem_private_key((member.pki / "client-ca.key").read_bytes(), None)

    def make(number):
        key, pem, file = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM, tmp_path / f"w{number}.pem"
        name = x509.Name(x509.NameAttribute(part.oid, part.value.replace(worker.name, file.stem)) for part in model.subject)
        dates = model.not_valid_before_utc, model.not_valid_after_utc
        draft = x509.CertificateBuilder(model.issuer, name, key.public_key(), number + 1, *dates, list(model.extensions))
        private = key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        file.write_bytes(private + draft.sign(signer, hashes.SHA256()).public_bytes(pem))
        return file

    return lambda count: [make(number) for number in range(count)]


def context(member, identity, protocol):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.load_verify_locations(member.pki / "client-ca.pem")
    made.load_cert_chain(identity)
    made.set_alpn_protocols([protocol])
    return made


def renew(member, identity):
    tls = context(member, identity, "quorate-enrol/1")
    with contextlib.closing(http.client.HTTPSConnection(member.endpoint, context=tls, timeout=DEADLINE)) as connection:
        connection.request("POST", "/v1/renew", "{}")
        return connection.getresponse().status


def test_proxies_behind_one_address_are_limited_separately(member, identities):
    assert {renew(member, identity) for identity in identities(100)} == {200}


@pytest.mark.slow
def test_thousands_of_proxies_are_listed_and_follow_a_rotation(member, identities):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    absent, *connected = identities(9001)
    with contextlib.ExitStack() as stack:
        for identity in connected:
            raw = socket.create_connection((member.address, member.client_port), timeout=DEADLINE)
            tls = context(member, identity, "h2")
            stack.enter_context(tls.wrap_socket(raw, server_hostname=member.address)).sendall(preface_then())
        assert member("cert", "list").stdout.count('proxy "w') == len(connected)
        member("cert", "rotate-ca", "--yes", "--timeout", "5s")
        assert {renew(member, identity) for identity in connected[::30]} == {200}
        assert renew(member, absent) == 403
        member("cert", "rotate-ca", "--yes", "--finish")
    assert member.invite()
