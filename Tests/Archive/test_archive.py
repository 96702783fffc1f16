"""The archive that QUORATE_ARCHIVE names, used without installing it: see `make test-archive`."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from harness import releases
from harness.daemon import Daemon, Software, clean_environment, free_ports, kill_all, poll
from harness.pki import Authority
from harness.timing import DEADLINE

ARCHIVE = Path(os.environ["QUORATE_ARCHIVE"])
needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root for chroot")


def run(*command, succeeds=True, cwd=None, **variables):
    inherited = {name: value for name, value in clean_environment().items() if not name.startswith(("SSL_CERT_", "OPENSSL_"))}
    done = subprocess.run(
        list(map(str, command)), capture_output=True, text=True, timeout=300, cwd=cwd, env=inherited | variables
    )
    assert (done.returncode == 0) == succeeds, done.stdout + done.stderr
    return done.stdout + done.stderr


@pytest.fixture(scope="module")
def unpacked(tmp_path_factory):
    folder = tmp_path_factory.mktemp("archive") / "a path with spaces"
    folder.mkdir()
    run("tar", "-xzf", ARCHIVE, "--strip-components=1", "-C", folder)
    return folder


@pytest.fixture(scope="module")
def tls_member(unpacked, tmp_path_factory):
    """The port of a member whose certificate is for member.test, and its CA."""
    folder = tmp_path_factory.mktemp("member")
    authority = Authority(folder / "ca")
    pair = authority.issue("member", names="DNS:member.test,IP:127.0.0.1")
    flags = [f"--cert-file={pair.certificate}", f"--key-file={pair.key}"]
    member = Daemon(Software("quorate", [unpacked / "etcd"], []), folder, flags=flags)
    member.client_scheme = "https"
    try:
        member.spawn()
        run(unpacked / "etcdctl", "--endpoints", member.client_url, "--cacert", authority.certificate, "wait", "--healthy")
        yield member.client_port, authority.certificate
    finally:
        kill_all([member])


class BareHost:
    """A root directory with nothing but etcdctl and the files that a test writes."""

    def __init__(self, root, unpacked, tls_member):
        self.root = root
        self.port, self.ca = tls_member
        shutil.copy(unpacked / "etcdctl", root)
        self.write("etc/hosts", "127.0.0.1 member.test\n")
        self.write("etc/nsswitch.conf", "hosts: files\n")

    def write(self, path, text):
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def put(self, **options):
        endpoint = f"--endpoints=https://member.test:{self.port}"
        timeout = f"--command-timeout={DEADLINE if options.get('succeeds', True) else 1}s"
        return run(shutil.which("chroot", path="/usr/sbin"), self.root, "/etcdctl", endpoint, timeout, "put", "a", "b", **options)


@pytest.fixture
def host(tmp_path, unpacked, tls_member):
    return BareHost(tmp_path, unpacked, tls_member)


def test_checksums_cover_every_file(unpacked):
    run("sha256sum", "--check", f"{ARCHIVE.name}.sha256", cwd=ARCHIVE.parent)
    checked = set(re.findall(r"^(.*): OK$", run("sha256sum", "--check", "SHA256SUMS", cwd=unpacked), re.M))
    files = [path for path in unpacked.rglob("*") if path.is_file() and not path.samefile(unpacked / "quorate")]
    assert checked | {"SHA256SUMS"} == {"quorate", *(str(path.relative_to(unpacked)) for path in files)}


@pytest.mark.variation
def test_a_second_build_is_identical():
    first = ARCHIVE.read_bytes()
    built = run("sh", "-c", "umask 077 && packaging/build-archive", cwd=releases.ROOT, TZ="Asia/Tokyo").split()[-1]
    is_identical = (releases.ROOT / built).read_bytes() == first
    assert is_identical


def test_the_libraries_have_their_licences(unpacked):
    licences = unpacked / "share/doc/quorate/licenses"
    versions = (licences / "VERSIONS").read_text()
    assert all(
        f"package {name}\n" in versions for name in ("glibc", "openssl", "libxcrypt", "expat", "libyaml", "libzstd", "zlib")
    )
    for name in [*re.findall(r"^\S+", versions, re.M), "swift-nio", "swift-collections", "common-licenses/LGPL-2.1"]:
        assert (licences / name).stat().st_size > 0


def test_the_links_of_the_manual_lead_somewhere(unpacked):
    links = [(page, link) for page in unpacked.rglob("*.md") for link in re.findall(r"\]\(([^):#\s]+)[)#]", page.read_text())]
    assert links
    assert not [(page, link) for page, link in links if not (page.parent / link).exists()]


def test_the_whole_chart_is_beside_the_manual(unpacked):
    chart = "packaging/helm/quorate"
    run("diff", "--recursive", releases.ROOT / chart, unpacked / "share/doc/quorate" / chart)
    assert not (unpacked / "share/doc/quorate" / chart / "alerts.yml").is_symlink()


def test_the_manual_does_not_assume_the_path_of_the_package(unpacked):
    assert not [page for page in (unpacked / "share/doc/quorate/docs").rglob("*.md") if "/usr/bin/quorate" in page.read_text()]


def test_a_member_executes_itself_again_through_a_symbolic_link(unpacked, tmp_path):
    link, directory, log = tmp_path / "quorate", tmp_path / "node", tmp_path / "log"
    link.symlink_to(unpacked / "quorate")
    client, peer = free_ports(2)
    run(link, "init", "--dir", directory, "--address", "127.0.0.1", "--client-port", client, "--peer-port", peer)
    command = ["./quorate", "member", "--config-file", directory / "member.yaml"]
    with log.open("w") as output, subprocess.Popen(command, cwd=tmp_path, stderr=output, env=clean_environment()) as member:
        try:
            poll(lambda: "ready to serve client requests" in log.read_text(), "the start")
            starts = log.read_text().count("ready to serve client requests")
            run(link, "restart", "--dir", directory)
            poll(lambda: log.read_text().count("ready to serve client requests") > starts, "the second start")
            assert member.poll() is None
        finally:
            member.kill()
    assert "etcdutl version" in run(unpacked / "etcdutl", "version")


@needs_root
@pytest.mark.parametrize(
    "bundle",
    [
        "etc/ssl/certs/ca-certificates.crt",
        "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "etc/pki/tls/certs/ca-bundle.crt",
        "etc/ssl/ca-bundle.pem",
        "etc/ssl/cert.pem",
        "etc/ssl/certs/{hash}.0",
        "etc/ssl/certs/my.pem",
        "etc/pki/tls/certs/my.pem",
    ],
)
def test_the_cas_of_a_host_without_libraries_are_trusted(host, bundle):
    host.write(bundle.format(hash=run("openssl", "x509", "-hash", "-noout", "-in", host.ca).strip()), host.ca.read_text())
    host.put()


@needs_root
def test_other_cas_are_trusted_only_through_the_variable(host):
    host.write("elsewhere.pem", host.ca.read_text())
    assert "certificate" in host.put(succeeds=False)
    host.put(SSL_CERT_FILE="/elsewhere.pem")


@needs_root
def test_empty_variables_count_as_unset(host):
    host.write("etc/ssl/cert.pem", host.ca.read_text())
    host.put(SSL_CERT_FILE="", SSL_CERT_DIR="")
    (host.root / "etc/ssl/cert.pem").unlink()
    host.write("etc/ssl/certs/my.pem", host.ca.read_text())
    host.put(SSL_CERT_FILE="", SSL_CERT_DIR="")
    assert "certificate" in host.put(succeeds=False, SSL_CERT_DIR="/elsewhere")


@needs_root
def test_every_file_of_the_listed_directories_is_read_and_bad_ones_are_skipped(host):
    damaged = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
    host.write("second/ca.crt", damaged + host.ca.read_text())
    host.write("first/directory/notes", "")
    host.write("first/huge", "")
    os.truncate(host.root / "first/huge", 1 << 36)
    os.mkfifo(host.root / "first/pipe")
    (host.root / "first/loop").symlink_to("loop")
    host.put(SSL_CERT_DIR="/missing::/first:/second")


@needs_root
def test_system_cas_are_not_read_with_cacert(host):
    host.write("ca.pem", host.ca.read_text())
    # Opening it would block.
    os.mkfifo(host.root / "pipe")
    host.put(ETCDCTL_CACERT="/ca.pem", SSL_CERT_FILE="/pipe")


@needs_root
def test_a_lookup_without_a_usable_source_names_the_cause(host):
    host.write("etc/hosts", "")
    host.write("etc/nsswitch.conf", "hosts: files resolve\n")
    assert "/etc/nsswitch.conf" in host.put(succeeds=False)


@needs_root
def test_the_openssl_configuration_of_the_host_is_ignored(host):
    host.write("etc/ssl/cert.pem", host.ca.read_text())
    host.write(
        "usr/lib/ssl/openssl.cnf",
        "openssl_conf=init\n[init]\nalg_section=algorithms\n[algorithms]\ndefault_properties=fips=yes\n",
    )
    host.put()


@needs_root
def test_name_service_modules_of_the_host_are_not_loaded(host):
    host.write("etc/ssl/cert.pem", host.ca.read_text())
    host.write("etc/nsswitch.conf", "hosts: foreign [!UNAVAIL=return] files\n")
    host.write("lib/module.c", "__attribute__((constructor)) static void crash(void) { __builtin_trap(); }\n")
    run("clang", "-shared", "-nostdlib", "-o", "libnss_foreign.so.2", "module.c", cwd=host.root / "lib")
    host.put()
