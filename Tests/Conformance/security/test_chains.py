"""Good and bad certificate chains get the same verdict from real etcd and from Quorate."""

import datetime
import http.client
import itertools
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID

from harness import tls
from harness.daemon import etcd, quorate
from harness.pki import Authority

NOW, DAY = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
PEM = serialization.Encoding.PEM
CA, LAST_CA = x509.BasicConstraints(True, None), x509.BasicConstraints(True, 0)
SERVER_ONLY = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH])
NO_SIGNING = x509.KeyUsage(True, *[False] * 8)
UNKNOWN = x509.UnrecognizedExtension(x509.ObjectIdentifier("1.3.6.1.4.1.32473.1"), b"\x05\x00")
CONFINED = x509.NameConstraints([x509.DNSName("inside.example")], None)
INSIDE, OUTSIDE = (x509.SubjectAlternativeName([x509.DNSName(f"a.{side}.example")]) for side in ("inside", "outside"))
EXPIRED, FUTURE = (-2, -1), (1, 2)
NUMBERS = itertools.count()


class Made:
    """A certificate. `like` gives it the name and key of another one."""

    def __init__(self, issuer, *extensions, name=None, like=None, days=(-1, 1), signer=None):
        self.key = like.key if like else ec.generate_private_key(ec.SECP256R1())
        self.name = like.name if like else name or x509.Name.from_rfc4514_string(f"CN=n{next(NUMBERS)}.example")
        issuer = issuer or self
        builder = x509.CertificateBuilder(
            issuer.name, self.name, self.key.public_key(), x509.random_serial_number(), NOW + days[0] * DAY, NOW + days[1] * DAY
        ).add_extension(x509.SubjectKeyIdentifier.from_public_key(self.key.public_key()), critical=False)
        for extension in extensions:
            builder = builder.add_extension(extension, critical=extension in (CA, LAST_CA, UNKNOWN))
        self.certificate = builder.sign((signer or issuer).key, hashes.SHA256())


def plain(issuer, *extensions, **options):
    return Made(issuer, *extensions, **options)


def named_like_its_issuer(issuer, *extensions, **options):
    return Made(issuer, *extensions, name=issuer.name, **options)


def naming_an_old_serial(issuer, *extensions, **options):
    identifier = x509.AuthorityKeyIdentifier(None, [x509.DirectoryName(issuer.certificate.issuer)], 1)
    return Made(issuer, identifier, *extensions, **options)


def naming_another_key_id(issuer, *extensions, **options):
    return Made(issuer, x509.AuthorityKeyIdentifier(b"other", None, None), *extensions, **options)


def cases(leaf, trusted, revoked):
    """The good and the bad chains, by name. Every defect is tried with every kind of leaf."""

    def root(*extensions, **options):
        trusted.append(Made(None, *extensions, **options))
        return trusted[-1]

    def below(issuer, *extensions, **options):
        middle = Made(issuer, *extensions, **options)
        return [leaf(middle), middle]

    def revoke(chain, index):
        revoked.append(chain[index])
        return chain

    ca, stranger = root(CA), Made(None, CA)
    middle = Made(ca, CA)
    good = {
        "direct": [leaf(ca)],
        "with its root": [leaf(ca), ca],
        "intermediate": below(ca, CA),
        "intermediate named like the root": below(ca, CA, name=ca.name),
        "unrelated certificate first": [leaf(middle), stranger, middle],
        "cross-signed by a stranger first": [leaf(middle), Made(stranger, CA, like=middle), middle],
        "cross-signed by an expired root first": [leaf(middle), Made(root(CA, days=EXPIRED), CA, like=middle), middle],
        "intermediate for servers first": [leaf(middle), Made(ca, CA, SERVER_ONLY, like=middle), middle],
        "intermediate with another key first": [leaf(middle), Made(ca, CA, name=middle.name), middle],
        "root renewed with its key": [leaf(root(CA, like=root(CA, days=EXPIRED)))],
        "two roots of one name": [leaf(root(CA, name=root(CA).name))],
        "permitted name": [leaf(root(CA, CONFINED), INSIDE)],
        "only a common name under constraints": [leaf(root(CA, CONFINED))],
    }
    bad = {
        "unknown root": [leaf(stranger), stranger],
        "forged leaf": [leaf(ca, signer=stranger)],
        "forged intermediate": below(ca, CA, signer=stranger),
        "forged root": below(None, CA, name=ca.name),
        "self-signed with the root's name": [Made(None, CA, name=ca.name)],
        "missing intermediate": [leaf(middle)],
        "expired leaf": [leaf(ca, days=EXPIRED)],
        "future leaf": [leaf(ca, days=FUTURE)],
        "expired intermediate": below(ca, CA, days=EXPIRED),
        "expired root": [leaf(root(CA, days=EXPIRED))],
        "issued by a leaf": below(ca),
        "issued by a leaf named like the root": below(ca, x509.BasicConstraints(False, None), name=ca.name),
        "issued by a leaf that may sign": below(ca, x509.KeyUsage(*[False] * 5, True, False, False, False)),
        "issued by a trusted leaf": [leaf(root(x509.BasicConstraints(False, None)))],
        "intermediate may not sign": below(ca, CA, NO_SIGNING),
        "root may not sign": [leaf(root(CA, NO_SIGNING))],
        "path too long": below(root(LAST_CA), CA),
        "leaf for servers": [leaf(ca, SERVER_ONLY)],
        "intermediate for servers": below(ca, CA, SERVER_ONLY),
        "unknown critical extension": [leaf(ca, UNKNOWN)],
        "the same in the intermediate": below(ca, CA, UNKNOWN),
        "name not permitted": [leaf(root(CA, CONFINED), OUTSIDE)],
        "revoked leaf": revoke([leaf(ca)], 0),
        "revoked intermediate": revoke(below(ca, CA), 1),
    }
    # OpenSSL's own search accepts these with a plain leaf.
    if leaf is not plain:
        last = root(LAST_CA)
        bad["path too long, under one name"] = below(last, CA, name=last.name)
        bad["root without basic constraints"] = [leaf(root(x509.KeyUsage(*[False] * 5, True, False, False, False)))]
    return {(leaf.__name__, name, name in good): chain for name, chain in (good | bad).items()}


def pem(chain):
    return b"".join(each.certificate.public_bytes(PEM) for each in chain)


def test_the_verdicts_are_etcds(daemons, reference, tmp_path):
    trusted, revoked, table = [], [], {}
    for leaf in (plain, named_like_its_issuer, naming_an_old_serial, naming_another_key_id):
        table |= cases(leaf, trusted, revoked)
    authority = Authority(tmp_path / "ca")
    pair = authority.issue("server")
    (tmp_path / "bundle").write_bytes(authority.certificate.read_bytes() + pem(trusted))
    entries = [x509.RevokedCertificateBuilder(each.certificate.serial_number, NOW - DAY).build() for each in revoked]
    crl = x509.CertificateRevocationListBuilder(trusted[0].name, NOW - DAY, NOW + DAY, [], entries)
    (tmp_path / "crl").write_bytes(crl.sign(trusted[0].key, hashes.SHA256()).public_bytes(serialization.Encoding.DER))
    flags = [
        f"--cert-file={pair.certificate}", f"--key-file={pair.key}", "--client-cert-auth",
        f"--trusted-ca-file={tmp_path}/bundle", f"--client-crl-file={tmp_path}/crl",
    ]  # fmt: skip

    def accepts(member, chain):
        key = chain[0].key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        (tmp_path / "client").write_bytes(key + pem(chain))
        context = authority.context()
        context.load_cert_chain(tmp_path / "client")
        try:
            return tls.get(member.url, context, "/version")[0] == 200
        except (ssl.SSLError, ConnectionError, http.client.HTTPException):
            return False

    for software in (etcd(reference), quorate()):
        member = tls.Member(daemons(software, software.name, flags=flags), reference).start()
        assert [case for case, chain in table.items() if accepts(member, chain) != case[2]] == [], software
