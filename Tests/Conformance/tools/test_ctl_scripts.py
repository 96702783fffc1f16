"""Behaviour that etcdctl scripts rely on: bytes, flag positions, piped passwords, inherited state, retries and exit codes."""

import contextlib
import fcntl
import os
import random
import shutil
import signal
import socket
import subprocess

import grpc
import pytest

from harness.client import ALL_KEYS, Client
from harness.control import Operator
from harness.daemon import etcd, free_ports, poll, quorate
from harness.deployment import binary_under_test
from harness.mounts import in_mount_namespace
from harness.pki import Authority
from harness.protobuf import message


@pytest.fixture
def member(daemons):
    return daemons(quorate("3.5"), "m", flags=["--bcrypt-cost", "4"]).start()


@pytest.fixture
def ctl(member, tmp_path):
    with Operator(tmp_path, member.endpoint) as operator:
        yield operator


@pytest.fixture
def etcdctl(member, tmp_path):
    """Quorate under that name."""
    (tmp_path / "etcdctl").symlink_to(binary_under_test())
    with Operator(tmp_path, member.endpoint, program=[tmp_path / "etcdctl"]) as operator:
        yield operator


@pytest.fixture
def real(member, tmp_path, reference):
    with Operator(tmp_path, member.endpoint, program=[reference.etcdctl]) as operator:
        yield operator


def enable_auth(ctl):
    ctl("user", "add", "root:secret")
    ctl("auth", "enable")
    ctl.environment["ETCDCTL_USER"] = "root:secret"


def logs_in(member, user, password):
    try:
        return bool(member.client.log_in(user, password))
    except grpc.RpcError:
        return False


def contents(member):
    return {pair["key"]: pair.get("value", b"") for pair in member.client.range(*ALL_KEYS).get("kvs", [])}


# Bytes

#: Unicode's blanks and line ends, marks that join a separator, invalid UTF-8, and the scalars that stand for it internally.
AWKWARD = [
    text.encode()
    for text in "\u3000\u00a0\u2028\u0085\u0301\u0e33\u0600\u200d\ufeff\ufffd\U0010ff80\U0010ffff\x0b\"'\\=:,-@ \t\r\n"
]
AWKWARD += [b"\xe9", b"\xd6\xd0", b"\xed\xa0\x80", b"\xc0\x80", b"\xf4\x8f", b"\x00"]


def arbitrary(generator, without=b""):
    pieces = [
        generator.choice(AWKWARD) if generator.random() < 0.7 else generator.randbytes(1) for _ in range(generator.randint(1, 8))
    ]
    return b"".join(pieces).translate(None, without) or b"\xff"


def txn_word(generator, data):
    """Bare or in either kind of quotes, where the bytes allow it."""
    forms = [b'"' + b"".join(b"\\x%02x" % byte if byte in b'"\\\n' else bytes([byte]) for byte in data) + b'"']
    if not set(data) & set(b"'\n"):
        forms.append(b"'" + data + b"'")
    if not set(data) & set(b" \t\n\r\f") and data[0] not in b"\"'":
        forms.append(data)
    return forms[0], generator.choice(forms)


@pytest.mark.parametrize("seed", [int(os.environ.get("BYTES_SEED", 1))])
def test_arbitrary_bytes_come_back(member, ctl, seed):
    generator, expected = random.Random(seed), {}
    for _ in range(8):
        key, value, piped = arbitrary(generator, b"\0"), arbitrary(generator, b"\0"), arbitrary(generator)
        ctl("put", "--", key, value)
        assert ctl.raw("get", "--", key).stdout == key + b"\n" + value + b"\n"
        ctl("put", "--", key + b"2", typed=piped)
        expected |= {key: value, key + b"2": piped}
    pairs = {b"t%d" % number + arbitrary(generator): arbitrary(generator) for number in range(120)}
    words = [(txn_word(generator, key), txn_word(generator, value)) for key, value in pairs.items()]
    ctl("txn", typed=b"\n" + b"".join(b"put -- %s %s\n" % (key[1], value[1]) for key, value in words) + b"\n\n")
    assert contents(member) == expected | pairs

    exported = ctl.raw("export").stdout
    compares = b"".join(b"value(%s) = %s\n" % (key[0], value[0]) for key, value in words)
    assert ctl("txn", typed=compares + b"\n" + b"".join(b"del %s\n" % key[1] for key, _ in words) + b"\n\n").stdout.startswith(
        "SUCCESS"
    )
    assert contents(member) == expected
    member.client.delete(*ALL_KEYS)
    ctl("import", typed=exported)
    assert contents(member) == expected | pairs

    enable_auth(ctl)
    for number in range(4):
        user, attached, piped = b"u%d" % number, arbitrary(generator, b"\0"), arbitrary(generator, b"\0\r\n")
        ctl("user", "add", user + b":" + attached)
        assert logs_in(member, user, attached)
        ctl("user", "get", user, b"--user=" + user + b":" + attached)
        ctl("user", "passwd", user, typed=(piped + b"\n") * 2)
        assert logs_in(member, user, piped)
        ctl("user", "get", user, "--user", user, b"--password=" + piped)
        ctl("user", "get", user, "--user", user, typed=piped + b"\n")
        ctl("user", "get", user, "--user", user, env={"ETCDCTL_PASSWORD": os.fsdecode(piped)})


def test_txn_splits_words_as_etcdctl_does(member, ctl, real):
    for line in ["put k 山田\u3000太郎".encode(), b"put k a\x0bb\r", b"put\tk caf\xe9", "put k \u0e33x".encode(), b'put k a"b']:
        stored = []
        for tool in (real, ctl):
            member.client.delete(*ALL_KEYS)
            tool("txn", typed=b"\n" + line + b"\n\n\n")
            stored.append(contents(member))
        assert stored[0] == stored[1], line


def test_a_command_under_a_lock_gets_bytes(ctl):
    script = 'printf "%s|" "$0" "$OTHER" "${ETCD_LOCK_KEY%/*}"'
    done = ctl.raw("lock", b"l\xff", "--", "sh", "-c", script, b"caf\xe9", env={"OTHER": os.fsdecode(b"\xd6\xd0")})
    assert done.stdout == b"caf\xe9|\xd6\xd0|l\xff|"


def test_flags_that_name_keys_are_bytes(member, ctl):
    member.client.put(b"caf\xe9/a", b"1")
    assert r'prefix "caf\xe9" has keys' in ctl("check", "perf", "--prefix", b"caf\xe9", code=3).stderr
    refused = subprocess.run([binary_under_test(), "member", "--discovery-token", b"caf\xe9", "--version"], capture_output=True)
    assert rb'"caf\xe9" for flag -discovery-token: not UTF-8' in refused.stderr


def test_a_file_name_is_not_changed_silently(ctl):
    assert r'"caf\xe9.db": file names must be UTF-8' in ctl("snapshot", "save", b"caf\xe9.db", code=1).stderr
    assert not list(ctl.folder.glob("caf*"))


# Flags and endpoints


def test_flags_before_the_command(member, ctl, real):
    member.client.put(b"k", b"1")
    member.client.put(b"k2", b"2")
    for line in ["--rev 2 get k --prefix", "--limit 1 get k --prefix", "--ttl 5 lock l echo held"]:
        assert ctl(*line.split()).stdout == real(*line.split()).stdout
    assert ctl("--prefix", "get", "k").stdout == "k\n1\nk2\n2\n"
    assert "takes one destination" in ctl("--prefix", "get", "make-mirror", code=128).stderr
    ctl("snapshot", "save", "s.db")
    ctl("--data-dir", "a", "snapshot", "restore", "s.db")
    ctl("snapshot", "--data-dir", "b", "restore", "s.db")
    assert all((ctl.folder / name / "member/snap/db").exists() for name in "ab")


def test_endpoint_lists(member, ctl):
    for form in ['"EP"', '"http://EP","http://EP"', "http://EP/v3", "[EP,EP]", "[EP]", "http://:PORT", "EP,"]:
        text = form.replace("EP", member.endpoint).replace("PORT", member.endpoint.split(":")[1])
        assert ctl("endpoint", "health", "--endpoints", text).stderr == "", form
    broken = f"ftp://{member.endpoint},{member.endpoint}"
    assert "skipped" in ctl("get", "k", "--endpoints", broken).stderr
    assert "the scheme must be" in ctl("endpoint", "health", "--endpoints", broken, code=128).stderr


@pytest.fixture
def secure(daemons, tmp_path):
    """A member that requires certificates, its flags as variables, and a certificate for root."""
    authority = Authority(tmp_path / "ca")
    pair = authority.issue("root")
    member = daemons(quorate(), "secure", flags=["--bcrypt-cost", "4"])
    url = member.client_url.replace("http:", "https:")
    settings = {"listen-client-urls": url, "advertise-client-urls": url, "cert-file": pair.certificate, "key-file": pair.key,
                "trusted-ca-file": authority.certificate, "client-cert-auth": "true"}  # fmt: skip
    member.spawn([*member.arguments(), *(f"--{name}={value}" for name, value in settings.items())])
    return url, settings


def test_named_endpoints_keep_the_hosts_certificates(secure, tmp_path):
    url, settings = secure
    (tmp_path / "default").mkdir()
    lines = [f"ETCD_{name.upper().replace('-', '_')}={value}\n" for name, value in settings.items()]
    (tmp_path / "default/quorate-member").write_text("".join(lines))
    ctl = Operator(
        tmp_path, url, program=[*in_mount_namespace(f"mount --bind {tmp_path}/default /etc/default"), binary_under_test(), "ctl"]
    )
    ctl("put", "k", "v")
    ctl("get", "k", "--cacert", settings["trusted-ca-file"])
    stranger = Authority(tmp_path / "stranger", "stranger")
    assert "certificate" in ctl("get", "k", "--cacert", stranger.certificate, "--command-timeout", "2s", code=1).stderr
    # A cluster whose CA is one of the system's, from a host whose own member has another.
    (tmp_path / "default/quorate-member").write_text("".join(lines) + f"ETCD_TRUSTED_CA_FILE={stranger.certificate}\n")
    ctl("get", "k", "--command-timeout", "500ms", code=1)
    ctl.environment |= {"SSL_CERT_FILE": str(settings["trusted-ca-file"])}
    ctl("get", "k")


def test_the_error_on_a_worker_names_its_proxy(member, proxies, tmp_path):
    proxy = proxies([member.client_url], mode="http").start()
    (tmp_path / "default").mkdir()
    (tmp_path / "default/quorate-proxy").write_text(f"QUORATE_PROXY_LISTEN_CLIENT_URLS={proxy.url}\n")
    program = [*in_mount_namespace(f"mount --bind {tmp_path}/default /etc/default"), binary_under_test(), "ctl"]
    ctl = Operator(tmp_path, program=program)

    def host_member(url):
        (tmp_path / "default/quorate-member").write_text(f"ETCD_LISTEN_CLIENT_URLS={url}\nETCD_ADVERTISE_CLIENT_URLS={url}\n")

    nowhere = f"http://127.0.0.1:{free_ports(1)[0]}"
    host_member(nowhere)
    for words in (["get", "k"], ["endpoint", "health"], ["endpoint", "status"]):
        assert f"use --endpoints {proxy.url}" in ctl(*words, "--command-timeout", "200ms", code=1).stderr
    with ctl:
        ctl.begin("watch", "k").prints(f"use --endpoints {proxy.url}")
    assert "proxy" not in ctl("get", "k", "--endpoints", nowhere, "--command-timeout", "200ms", code=1).stderr
    ctl("get", "k", "--endpoints", proxy.url)
    host_member(member.client_url)
    assert "proxy" not in ctl("get", "k", "--rev", "99", code=1).stderr


# Passwords


def test_etcdctl_accepts_an_empty_line_without_a_prompt(etcdctl, real):
    for words, typed in ((["user", "add", "a"], b"\n"), (["user", "add", "b"], b""), (["user", "passwd", "a"], b"\n")):
        assert "Warning: the password is empty" in etcdctl(*words, "--interactive=false", typed=typed).stderr
    assert real("user", "list").stdout == "a\nb\n"


def test_piped_passwords_are_checked(member, ctl):
    enable_auth(ctl)
    for words in (["user", "add", "a"], ["user", "passwd", "root"]):
        for typed, reason in ((b"\n\n", "empty password"), (b"", "empty password"), (b"one\ntwo\n", "are different")):
            assert reason in ctl(*words, typed=typed, code=128).stderr
        assert "empty password" in ctl(*words, "--interactive=false", typed=b"\n", code=128).stderr
    assert ctl("user", "list").stdout == "root\n"
    for user, flags, typed in (
        ("once", [], b"a b\n"),
        ("twice", [], b"a b\r\na b"),
        ("word", ["--interactive=false"], b" a\tb\n"),
    ):
        ctl("user", "add", user, *flags, typed=typed)
        assert logs_in(member, user, "a" if flags else "a b")


def test_a_password_precedes_other_input(ctl):
    enable_auth(ctl)
    ctl("--user", "root", "txn", typed=b"secret\n\nput a 1\n\n\n")
    ctl("--user", "root", "put", "b", typed=b"secret\n2")
    ctl("--user", "root", "import", typed=b'secret\n{"key":"c","value":"3"}\n')
    assert ctl("get", "a", "z", "--print-value-only").stdout == "1\n2\n3\n"
    assert ctl("--user", "root", "lock", "l", "cat", typed=b"secret\nrest").stdout == "rest"


@pytest.mark.parametrize("server", ["quorate", "etcd"])
def test_a_user_without_a_password_gets_none(daemons, reference, tmp_path, server):
    member = daemons(quorate() if server == "quorate" else etcd(reference), "m", flags=["--bcrypt-cost", "4"]).start()
    ctl = Operator(tmp_path, member.endpoint)
    ctl("user", "add", "a", "--no-password")
    # etcd shows the difference only at a login.
    if server == "etcd":
        enable_auth(ctl)
    assert "--no-password" in ctl("user", "passwd", "a", typed=b"x\nx\n", code=1).stderr


def test_exit_codes_without_a_login(ctl, real):
    enable_auth(ctl)
    for line in [
        "endpoint status",
        "endpoint status --cluster",
        "endpoint health",
        "defrag",
        "move-leader 1",
        "snapshot save s.db",
    ]:
        words = ["--user", "root:wrong", *line.split()]
        ctl(*words, code=real(*words, code=None).returncode)
    del ctl.environment["ETCDCTL_USER"]
    for line in ["lease list", "lease timetolive 1", "endpoint status"]:
        ctl(*line.split(), code=real(*line.split(), code=None).returncode)


# The name etcdctl


def test_a_terminal_changes_nothing_for_etcdctl(member, etcdctl, real):
    for words in (["get", "/app/k"], ["del", "--prefix", "/app/"], ["snapshot", "save", "s.db"]):
        shown = []
        for tool in (real, etcdctl):
            member.client.put(b"/app/k", b"k8s\0\x12\x1b")
            shown.append(tool.begin(*words, terminal=True).ends())
        assert shown[0].endswith(shown[1]) and shown[1], words


def test_version_is_that_of_the_named_release(ctl):
    assert ctl("version", env={"ETCDCTL_COMPATIBILITY_VERSION": "3.5"}).stdout.endswith("API version: 3.5\n")


# Inherited state


@pytest.mark.parametrize("words", [["lock", "n"], ["elect", "n", "v"]])
def test_an_ignored_hangup_stays_ignored(member, ctl, words):
    holder = ctl.begin(*words, preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN)).prints("n/")
    holder.process.send_signal(signal.SIGHUP)
    with pytest.raises(subprocess.TimeoutExpired):
        holder.process.wait(0.5)
    assert contents(member)
    holder.process.terminate()
    holder.ends()
    assert not contents(member)


def test_an_exit_status_survives_an_ignored_sigchld(ctl):
    ctl.begin("lock", "l", "--", "sh", "-c", "exit 3", preexec_fn=lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN)).ends(3)


def test_arguments_without_proc(ctl):
    ctl.program = [*in_mount_namespace("mount -t tmpfs none /proc"), *ctl.program]
    ctl("put", "k", b"\xff")
    assert ctl.raw("get", "k").stdout == b"k\n\xff\n"


def test_arguments_after_a_library_has_set_a_variable(ctl):
    source = b'#include <stdlib.h>\n__attribute__((constructor)) static void start(void) { setenv("ADDED", "1", 1); }\n'
    compiler = shutil.which("cc") or shutil.which("clang") or pytest.skip("no C compiler")
    subprocess.run([compiler, "-shared", "-fPIC", "-x", "c", "-o", ctl.folder / "sets.so", "-"], input=source, check=True)
    assert ctl("put", "k", "v", env={"LD_PRELOAD": str(ctl.folder / "sets.so")}).stdout == "OK\n"


def unread(descriptor):
    return int.from_bytes(fcntl.ioctl(descriptor, 0x541B, b"\0\0\0\0"), "little")  # FIONREAD


def test_non_blocking_streams_are_waited_for(member, ctl):
    value = random.Random(1).randbytes(300_000)
    reader, writer = os.pipe()
    os.set_blocking(reader, False)
    put = ctl.begin("put", "k", stdin=reader)
    with open(writer, "wb", buffering=0) as pipe:
        pipe.write(value[:10])
        poll(lambda: unread(reader) == 0, "the first bytes are read")
        assert not os.get_blocking(reader)
        os.close(reader)
        pipe.write(value[10:])
    put.ends()
    assert member.client.get(b"k") == value

    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    get = ctl.begin("get", "k", "--print-value-only", stdout=writer)
    os.close(writer)
    poll(lambda: unread(reader) >= fcntl.fcntl(reader, fcntl.F_GETPIPE_SZ), "the pipe is full")
    with open(reader, "rb") as pipe:
        assert pipe.read() == value + b"\n"
    get.ends()


def test_failed_reads_and_writes_are_errors(member, ctl):
    ctl("snapshot", "save", "s.db")
    with open("/dev/full", "wb") as full:
        for line, code in (("version", 6), ("snapshot status s.db", 6), ("lock l", 6), ("snapshot save -", 5)):
            assert "standard output" in ctl.begin(*line.split(), stdout=full).ends(code)
        assert subprocess.run([binary_under_test(), "--version"], stdout=full, stderr=subprocess.DEVNULL).returncode == 6
    # Closing a socket with unread data resets the other end, behind the bytes that were sent.
    near, far = socket.socketpair()
    with near, far:
        far.send(b"unread")
        near.send(b"half a value")
        near.close()
        assert "standard input" in ctl.begin("put", "k", stdin=far).ends(3)
    assert not contents(member)


def test_two_transactions_share_a_file(member, ctl):
    (ctl.folder / "both").write_bytes(b"\nput a 1\n\n\n\nput b 2\n\n\n")
    with open(ctl.folder / "both", "rb") as file:
        for _ in range(2):
            ctl.begin("txn", stdin=file).ends()
    assert contents(member) == {b"a": b"1", b"b": b"2"}


# Retries


def test_a_mirror_outlives_its_destination(member, ctl, daemons):
    target = daemons(quorate(), "target").start()
    member.client.put(b"a", b"1")
    mirror = ctl.begin("make-mirror", target.endpoint)
    poll(lambda: target.client.get(b"a"), "the first copy")
    target.kill()
    member.client.delete(b"a")
    mirror.prints("retrying the destination")
    target.start()
    poll(lambda: target.client.get(b"a") is None, lambda: mirror.text)


@pytest.mark.exclusive
def test_streams_wait_for_a_restart(member, ctl):
    watch = ctl.begin("watch", "-i", stdin=subprocess.PIPE, bufsize=0)
    watch.process.stdin.write(b"watch a --rev 1\nwatch b --rev 1 -- echo ran\n")
    member.client.put(b"a", b"first")
    watch.prints("first")
    member.kill()
    snapshot = ctl.begin("snapshot", "save", "s.db")
    poll((ctl.folder / "s.db.part").exists, "the snapshot is requested")
    member.start()
    snapshot.ends()
    member.client.put(b"b", b"second")
    assert watch.prints("ran").text == "PUT\na\nfirst\nPUT\nb\nsecond\nran\n"


def test_a_certificate_user_outlasts_changes_of_roles(secure, tmp_path):
    url, settings = secure
    with Operator(tmp_path, url) as ctl:
        ctl.environment |= {
            f"ETCDCTL_{flag}": str(settings[name])
            for flag, name in (("CACERT", "trusted-ca-file"), ("CERT", "cert-file"), ("KEY", "key-file"))
        }
        ctl("user", "add", "root:secret")
        ctl("auth", "enable")
        files = (settings[name].read_bytes() for name in ("trusted-ca-file", "key-file", "cert-file"))
        with Client(url.removeprefix("https://"), credentials=grpc.ssl_channel_credentials(*files)) as client:
            importing = ctl.begin("import", stdin=subprocess.PIPE, bufsize=0)
            importing.process.stdin.write(b"".join(b'{"key":"k%d","value":"v"}\n' % number for number in range(1200)))
            importing.process.stdin.close()
            for number in range(300):
                if importing.process.poll() is None:
                    client.outcome("Auth/RoleAdd", message((1, b"r%d" % number)))
        assert "1200 added" in importing.ends()


# Locks


def test_an_interrupted_waiter_says_why(member, ctl, real):
    ctl.begin("lock", "l").prints("l/")
    for tool in (real, ctl):
        waiter = tool.begin("lock", "l")
        poll(lambda: len(contents(member)) == 2, "the second client waits")
        waiter.process.send_signal(signal.SIGINT)
        assert waiter.ends(1).endswith("Error: context canceled\n")
        poll(lambda: len(contents(member)) == 1, "its key is gone")


def test_lock_timeout(member, ctl, real):
    assert ctl("lock", "l", "--timeout", 0, "echo", "free").stdout == "free\n"
    holder = real.begin("lock", "l").prints("l/")
    for timeout in (0, "200ms"):
        done = ctl("lock", "l", "--timeout", timeout, "echo", "busy", code=75)
        assert (done.stdout, done.stderr, len(contents(member))) == ("", "Error: timed out waiting for lock l\n", 1)
    ctl("lock", "l", "--timeout", "-1s", code=128)
    waiter = ctl.begin("lock", "l", "--timeout", "1h", "echo", "mine")
    poll(lambda: len(contents(member)) == 2, "the second client waits")
    assert waiter.text == ""
    holder.process.send_signal(signal.SIGINT)
    assert waiter.ends() == "mine\n"
    assert not contents(member)


def is_running(process):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError), open(f"/proc/{process}/stat") as file:
        return file.read().rsplit(") ", 1)[1][0] != "Z"
    return False


@pytest.mark.variation(but="deleted")
@pytest.mark.parametrize("loss", ["deleted", "expired"])
def test_a_lost_lock_stops_the_command(member, ctl, loss):
    # The shell reports SIGTERM, and its child ignores it.
    script = """trap 'echo terminated; exit' TERM; sh -c 'trap "" TERM; echo $$ started; exec sleep 600' & wait"""
    holder = ctl.begin(
        "lock", "l", "--ttl", 3600 if loss == "deleted" else 4, "--kill-after", "2s", "--", "sh", "-c", script
    ).prints("started")
    if loss == "deleted":
        member.client.delete(*ALL_KEYS)
    else:
        member.kill()
    text = holder.ends(1)
    assert "terminated" in text and "session expired" in text
    poll(lambda: not is_running(text.split()[0]), "the grandchild is killed")


def test_etcdctl_lets_the_command_finish(member, etcdctl):
    holder = etcdctl.begin(
        "lock", "l", "--ttl", 15, "--", "sh", "-c", "echo started; read line; exit 4", stdin=subprocess.PIPE
    ).prints("started")
    etcdctl("lease", "revoke", next(iter(contents(member))).decode().removeprefix("l/"))
    holder.prints("continues without the lock").process.stdin.close()
    holder.ends(4)
