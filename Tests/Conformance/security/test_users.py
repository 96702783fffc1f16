"""Authentication: what etcdctl prints with users, and clusters of both kinds of members that serve them."""

import base64
import contextlib
import http.client
import json
import re
import subprocess
import threading

import grpc
import pytest

from harness import web
from harness.client import Client, Outcome, decode, put_request, range_request
from harness.cluster import Cluster
from harness.daemon import clean_environment, etcd, poll, quorate
from harness.pki import Authority, ClusterTLS
from harness.protobuf import embedded, message
from harness.timing import DEADLINE, DEADLINE_FLAGS
from harness.trio import QUICK_PROBES

ROOT, ALICE = ("root", "secret"), ("alice", "hidden")
DENIED = Outcome("PERMISSION_DENIED", "etcdserver: permission denied")
EMPTY = Outcome("INVALID_ARGUMENT", "etcdserver: user name is empty")
QUICK_LOGINS = ["--bcrypt-cost", "4"]

#: One after the other; LEASE stands for the lease that was granted last.
COMMANDS = """
auth status
auth enable
user add root:secret
user add root:secret
user add alice:hidden
user add bob --no-password
role add writer
role add writer
role grant-permission writer readwrite a b
role grant-permission writer read c
role grant-permission nobody read c
user grant-role alice writer
user grant-role alice nobody
auth enable
user grant-role root root
auth enable
put a1 x
put a1 x --user alice:hidden
get a1 --user alice:hidden
put c y --user alice:hidden
get c --user alice:hidden
get d --user alice:hidden
get a --prefix --user alice:hidden
get a bb --user alice:hidden
del a1 --prev-kv --user alice:hidden
get a1 --user alice:wrong
get a1 --user nobody:x
user get alice --user alice:hidden
user get root --user alice:hidden
role get writer --user alice:hidden
user list --user alice:hidden
user list --user root:secret
role list --user root:secret
member list --user alice:hidden
alarm list --user alice:hidden
alarm disarm --user alice:hidden
compaction 1 --user alice:hidden
lease grant 500 --user root:secret
put z 1 --lease LEASE --user root:secret
put a2 1 --lease LEASE --user alice:hidden
lease revoke LEASE --user alice:hidden
lease timetolive LEASE --keys --user alice:hidden
lease keep-alive --once LEASE --user alice:hidden
lease list --user alice:hidden
lock l --user alice:hidden echo locked
lock a/l --user alice:hidden echo locked
elect -l a/e --user alice:hidden
role revoke-permission writer a b --user root:secret
get a1 --user alice:hidden
role revoke-permission writer a b --user root:secret
user revoke-role alice writer --user root:secret
user revoke-role alice writer --user root:secret
user delete alice --user root:secret
get c --user alice:hidden
user delete root --user root:secret
role delete root --user root:secret
auth disable
auth disable --user root:secret
auth status
get a1
lock l echo locked
"""


#: Older patch releases of etcd let every user do these.
REFUSED_LATER = (
    "compaction 1 --user alice:hidden", "lease timetolive LEASE --keys --user alice:hidden",
    "lease keep-alive --once LEASE --user alice:hidden", "lease list --user alice:hidden",
)  # fmt: skip


def transcript(member, release):
    """What etcdctl says to all of the commands."""
    lease, lines = "", []
    for command in COMMANDS.strip().splitlines():
        arguments = command.replace("LEASE", lease).split()
        program = [release.etcdctl, "--endpoints", member.endpoint, *DEADLINE_FLAGS, *arguments]
        # A listener goes on for ever.
        limit = 2 if arguments[0] == "elect" else 2 * DEADLINE
        try:
            done = subprocess.run([str(part) for part in program], capture_output=True, timeout=limit, env=clean_environment())
        except subprocess.TimeoutExpired:
            lines.append(f"{command}: goes on")
            continue
        printed = (done.stdout + done.stderr).decode()
        if granted := re.search(r"lease ([0-9a-f]+) granted", printed):
            lease = granted[1]
        printed = re.sub(r"^\{.*\n?", "", printed, flags=re.MULTILINE)
        lines.append(f"{command}: {done.returncode}\n{re.sub(r'[0-9a-f]{12,}|:[0-9]{4,5}|remaining.[0-9]+s.', 'X', printed)}")
    return lines


def test_etcdctl_prints_what_it_prints_with_etcd(daemons, reference):
    members = [daemons(etcd(reference), "reference", flags=QUICK_LOGINS).start(), daemons(quorate(), "ours", flags=QUICK_LOGINS).start()]
    found = [None, None]

    def ask(index):
        found[index] = transcript(members[index], reference)

    threads = [threading.Thread(target=ask, args=(index,)) for index in range(2)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    for expected, printed in zip(*found, strict=True):
        if printed.startswith(REFUSED_LATER):
            assert "permission denied" in printed
        else:
            assert printed == expected


def prepare(client):
    """Root, and alice who may write a to b and read b to c."""
    for user, password in (ROOT, ALICE):
        client.call("Auth/UserAdd", message((1, user), (2, password)))
    client.call("Auth/RoleAdd", message((1, "writer")))
    for kind, key, end in ((2, b"a", b"b"), (0, b"b", b"c")):
        client.call("Auth/RoleGrantPermission", message((1, "writer")) + embedded(2, message((1, kind), (2, key), (3, end))))
    client.call("Auth/UserGrantRole", message((1, "root"), (2, "root")))
    client.call("Auth/UserGrantRole", message((1, "alice"), (2, "writer")))
    client.call("Auth/AuthEnable", b"")


def without_old_revision(answer):
    return None if isinstance(answer, Outcome) and "is old" in answer.text else answer


@pytest.fixture
def mixed(daemons, reference):
    cluster = Cluster(daemons, [etcd(reference), quorate(), quorate()], reference, QUICK_LOGINS).start()
    prepare(cluster[1].client)
    return cluster


def test_tokens_count_at_every_member(mixed):
    """Whoever made them, and at once: a member that has not come so far catches up first. Members of etcd before 3.5.3 write tokens otherwise."""
    for _ in range(5):
        for giver in mixed.members:
            token = giver.client.log_in(*ALICE)
            for taker in mixed.members if giver is mixed[0] or mixed.release.version > "3.5.2" else mixed.members[1:]:
                if taker is mixed[0]:
                    # etcd waits for one entry too few before it checks a token. A linearizable read makes it catch up.
                    assert taker.client.outcome("KV/Range", range_request(b"a")) == EMPTY
                taker.client.metadata = [("token", token) if taker is mixed[0] else ("authorization", f"Bearer {token}")]
                assert isinstance(taker.client.outcome("KV/Put", put_request(b"a1", b"1")), bytes)
                assert isinstance(taker.client.outcome("KV/Range", range_request(b"b")), bytes)
                assert taker.client.outcome("KV/Put", put_request(b"b", b"1")) == DENIED
                assert taker.client.outcome("KV/Range", range_request(b"a", b"\0")) == DENIED
                taker.client.metadata = []
                assert taker.client.outcome("KV/Range", range_request(b"a")) == EMPTY


def test_users_change_while_members_die(mixed):
    """The same users, permissions and data everywhere, whoever was asked."""
    root = [member.client.as_user(*ROOT) for member in mixed.members]
    alice = [member.client.as_user(*ALICE) for member in mixed.members]
    for round in range(20):
        at = round % 3
        kind = round % 2 * 2
        grant = message((1, "writer")) + embedded(2, message((1, kind), (2, b"x")))
        assert isinstance(root[at].outcome("Auth/RoleGrantPermission", grant), bytes)
        for client in alice:
            # A member that has not heard of the change asks its client to come again.
            answer = poll(lambda client=client: without_old_revision(client.outcome("KV/Put", put_request(b"x", b"%d" % round))), "it has heard")
            assert answer == DENIED if kind == 0 else isinstance(answer, bytes), (round, answer)
    mixed[2].kill()
    root[1].call("Auth/UserChangePassword", message((1, "alice"), (2, "other")))
    assert alice[1].outcome("KV/Put", put_request(b"a", b"1")) == Outcome("UNAUTHENTICATED", "etcdserver: invalid auth token")
    mixed[2].spawn()
    poll(lambda: isinstance(mixed[2].client.outcome("Auth/Authenticate", message((1, "alice"), (2, "other"))), bytes), "it is there again")
    again = [member.client.as_user(*ROOT) for member in mixed.members]

    def same(method, request, names):
        return len({str(decode(client.call(method, request), names)) for client in again}) == 1

    poll(lambda: same("Auth/AuthStatus", b"", {2: "enabled", 3: "revision"}), "one revision of users")
    assert same("Auth/RoleGet", message((1, "writer")), {2: "*permissions"}) and same("Auth/UserList", b"", {2: "*users"})
    poll(lambda: same("Maintenance/HashKV", b"", {2: "hash"}), "the same data")


def test_watchers_end_with_their_permission(daemons, reference):
    member = daemons(quorate(), "m").start()
    prepare(member.client)
    root, alice = member.client.as_user(*ROOT), member.client.as_user(*ALICE)
    with alice.watch(b"a", b"b") as responses, alice.watch(b"b") as others, alice.watch(b"c") as refused:
        assert next(responses)["created"] and next(others)["created"]
        answer = next(refused)
        assert answer["created"] and answer["canceled"] and answer["watch_id"] == 2**64 - 1
        assert answer["cancel_reason"] == b"rpc error: code = PermissionDenied desc = etcdserver: permission denied"
        root.put(b"a1", b"seen")
        assert next(responses)["events"]
        root.call("Auth/UserAdd", message((1, "bob"), (2, "his")))
        root.call("Auth/UserChangePassword", message((1, "bob"), (2, "other")))
        root.put(b"a1", b"seen too")
        assert next(responses)["events"]
        root.call("Auth/RoleRevokePermission", message((1, "writer"), (2, b"a"), (3, b"b")))
        answer = next(responses)
        assert answer["canceled"] and b"permission denied" in answer["cancel_reason"]
        root.put(b"a1", b"not seen")
        root.put(b"b", b"seen")
        assert next(others)["events"]


@pytest.mark.parametrize(
    "method, fields",
    [("UserRevokeRole", ["alice", "writer"]), ("RoleDelete", ["writer"]), ("UserDelete", ["alice"])],
)
def test_every_loss_of_a_permission_ends_its_watchers_only(daemons, method, fields):
    """One watcher is older than authentication."""
    member = daemons(quorate(), "m").start()
    with member.client.watch(b"a") as anonymous:
        assert next(anonymous)["created"]
        prepare(member.client)
        assert next(anonymous)["canceled"]
    root, alice = member.client.as_user(*ROOT), member.client.as_user(*ALICE)
    with alice.watch(b"a") as lost, root.watch(b"a") as kept:
        assert next(lost)["created"] and next(kept)["created"]
        root.call("Auth/" + method, message(*enumerate(fields, 1)))
        root.put(b"a", b"1")
        assert next(lost).get("canceled") and next(kept)["events"]


def test_a_certificate_names_its_user(daemons, reference, tmp_path):
    """Where there is no token, and only with --client-cert-auth."""
    tls = ClusterTLS(tmp_path / "pki")
    cluster = Cluster(daemons, [quorate()], reference, tls=tls).start()
    member = cluster[0]
    prepare(member.client)
    # The harness's certificate has a name that is nobody's.
    assert member.client.outcome("KV/Range", range_request(b"a")) == DENIED


@pytest.mark.variation
@pytest.mark.exclusive
def test_logins_do_not_slow_writes(daemons):
    """A hundred of them take seconds of both cores."""
    member = daemons(quorate(), "m").start()
    prepare(member.client)
    root = member.client.as_user(*ROOT)
    logins = [member.client.start("Auth/Authenticate", message((1, "alice"), (2, "wrong"))) for _ in range(100)]
    while not logins[-1].done():
        root.put(b"k", b"1")
    assert all(login.exception().details() == "etcdserver: authentication failed, invalid user ID or password" for login in logins)


def test_long_passwords_are_refused(daemons):
    client = daemons(quorate(), "m").start().client
    assert isinstance(client.outcome("Auth/UserAdd", message((1, "a"), (2, "p" * 72))), bytes)
    assert client.outcome("Auth/UserAdd", message((1, "b"), (2, "p" * 73))) == Outcome("UNKNOWN", "bcrypt: password length exceeds 72 bytes")


#: What `openssl genpkey` takes to make a key for each.
SIGN_METHODS = {
    "RS256": ["RSA"], "PS512": ["RSA"], "ES256": ["EC", "ec_paramgen_curve:P-256"], "ES512": ["EC", "ec_paramgen_curve:P-521"], "EdDSA": ["ED25519"],
    "HS384": None,
}  # fmt: skip


def key_pair(folder, kind, *options):
    """A private key, and its public part."""
    private, public = folder / "private.pem", folder / "public.pem"
    choices = [part for option in options for part in ("-pkeyopt", option)]
    subprocess.run(["openssl", "genpkey", "-algorithm", kind, *choices, "-out", private], check=True, capture_output=True)
    subprocess.run(["openssl", "pkey", "-in", private, "-pubout", "-out", public], check=True, capture_output=True)
    return private, public


@pytest.mark.parametrize("method", SIGN_METHODS)
def test_signed_tokens(daemons, reference, tmp_path, method):
    """Members of both kinds take each other's."""
    if method == "HS384":
        private = tmp_path / "secret"
        private.write_bytes(b"known to all members\n")
        keys = f"priv-key={private}"
    else:
        private, public = key_pair(tmp_path, *SIGN_METHODS[method])
        keys = f"priv-key={private},pub-key={public}"
    flags = ["--auth-token", f"jwt,sign-method={method},{keys},ttl=1h"]
    # Releases before 3.6 know no EdDSA.
    software = [quorate(), quorate() if method == "EdDSA" else etcd(reference)]
    cluster = Cluster(daemons, software, reference, flags + QUICK_LOGINS).start()
    prepare(cluster[0].client)
    # etcd ignores a token until it has applied AuthEnable. A linearizable read makes it catch up.
    assert cluster[1].client.outcome("KV/Range", range_request(b"a")) == EMPTY
    for giver in cluster.members:
        token = giver.client.log_in(*ALICE)
        assert token.count(".") == 2
        for taker in cluster.members:
            taker.client.metadata = [("token", token)]
            answer = taker.client.outcome("KV/Put", put_request(b"a1", b"1"))
            assert isinstance(answer, bytes), answer
            taker.client.metadata = [("token", token[:-8] + "AAAAAAAA")]
            assert taker.client.outcome("KV/Put", put_request(b"a1", b"1")) == Outcome("UNAUTHENTICATED", "etcdserver: invalid auth token")
            taker.client.metadata = []


def test_keys_for_tokens_change_without_a_restart(daemons, tmp_path):
    """A file of public keys may hold those of before."""
    (tmp_path / "old").mkdir()
    (tmp_path / "new").mkdir()
    old, new = key_pair(tmp_path / "old", "ED25519"), key_pair(tmp_path / "new", "ED25519")
    private, public = tmp_path / "private.pem", tmp_path / "public.pem"
    private.write_bytes(old[0].read_bytes())
    public.write_bytes(old[1].read_bytes())
    member = daemons(quorate(), "m", flags=["--auth-token", f"jwt,sign-method=EdDSA,priv-key={private},pub-key={public},ttl=1h"]).start()
    prepare(member.client)
    first = member.client.log_in(*ALICE)

    def takes(token):
        member.client.metadata = [("token", token)]
        answer = member.client.outcome("KV/Put", put_request(b"a1", b"1"))
        member.client.metadata = []
        return isinstance(answer, bytes)

    public.write_bytes(old[1].read_bytes() + new[1].read_bytes())
    private.write_bytes(new[0].read_bytes())

    def is_signed_with_new_key(token):
        signed, _, signature = token.rpartition(".")
        (tmp_path / "signed").write_text(signed)
        command = ["openssl", "pkeyutl", "-sign", "-rawin", "-inkey", new[0], "-in", tmp_path / "signed"]
        return subprocess.run(command, check=True, capture_output=True).stdout == base64.urlsafe_b64decode(signature + "==")

    second = poll(lambda: is_signed_with_new_key(token := member.client.log_in(*ALICE)) and token, "it signs with the new key")
    assert takes(first) and takes(second)
    public.write_bytes(new[1].read_bytes())
    poll(lambda: not takes(first), "the old key has gone")
    assert takes(second)


@pytest.mark.exclusive
def test_the_proxy_asks_in_its_own_name(daemons, proxies, tmp_path):
    """Its user is lent to nobody. Passwords may take longer to hash than the half second that a check of health may take."""
    member = daemons(quorate(), "m", flags=["--bcrypt-cost", "14"]).start()
    prepare(member.client)
    password = tmp_path / "password"
    password.write_text("secret\n")
    proxy = proxies([member.client_url], "--user", "root", "--password-file", password, mode="http", probes=QUICK_PROBES)
    proxy.start_without_waiting()
    proxy.wait_for_all(1)
    poll(lambda: json.loads(web.request(proxy.pages, "/proxy/endpoints").text)["endpoints"][0]["version"], "its version")
    with Client(proxy.endpoint) as client:
        assert client.outcome("KV/Range", range_request(b"a")) == EMPTY
        client.metadata = [("token", client.log_in(*ALICE))]
        assert isinstance(client.outcome("KV/Range", range_request(b"a")), bytes)
    # Without a user the health pages tell, and the log says why.
    nameless = proxies([member.client_url], mode="http", folder="nameless")
    nameless.start_without_waiting()
    nameless.wait_for_all(1)
    poll(lambda: "the cluster requires authentication" in nameless.log.read_text(), nameless.log_tail)


def test_a_client_with_a_common_name_logs_in_at_the_gateway(daemons, reference, tmp_path):
    """The name itself grants nothing there, not even root's."""
    authority = Authority(tmp_path / "pki")
    server, root = authority.issue("server"), authority.issue("root")
    member = daemons(quorate(), "m").start()
    prepare(member.client)
    member.stop()
    member.client_scheme = "https"
    member.flags = ["--client-cert-auth", f"--trusted-ca-file={authority.certificate}", f"--cert-file={server.certificate}", f"--key-file={server.key}"]
    member.credentials = grpc.ssl_channel_credentials(*(file.read_bytes() for file in (authority.certificate, root.key, root.certificate)))
    member.start().client.put(b"z", b"by the name, over gRPC")

    def post(path, body, **headers):
        with contextlib.closing(http.client.HTTPSConnection(member.endpoint, context=authority.context(root), timeout=DEADLINE)) as connection:
            connection.request("POST", "/v3/" + path, json.dumps(body), headers)
            return json.load(connection.getresponse())

    own, foreign = ({"key": base64.b64encode(key).decode()} for key in (b"a", b"z"))
    for path in ("kv/put", "kv/range", "auth/disable"):
        assert post(path, {} if path == "auth/disable" else own)["message"] == EMPTY.text
    token = post("auth/authenticate", {"name": ALICE[0], "password": ALICE[1]})["token"]
    assert "header" in post("kv/put", own, Authorization=token)
    assert post("kv/put", foreign, Authorization=token)["message"] == DENIED.text


def test_a_learner_is_defragmented_by_root(daemons, reference):
    cluster = Cluster(daemons, [quorate()], reference, ["--strict-reconfig-check=false"]).start()
    learner = cluster.add(quorate(), learner=True)
    words = [quorate().command[0], "status", learner.client_url]
    poll(lambda: subprocess.run(words, capture_output=True).returncode == 0, "the learner is healthy", 0.1)
    assert subprocess.run(words, capture_output=True, text=True).stdout.startswith("learner ")
    voter = cluster[0].client
    for _ in range(4):
        voter.put(b"k", bytes(1 << 20))
    poll(lambda: learner.client.status()["db_size"] > 4 << 20, "the learner's file grows")
    voter.delete(b"k")
    voter.compact(voter.revision())
    prepare(voter)
    poll(lambda: learner.client.outcome("Maintenance/Status", b"") == EMPTY, "the learner requires a login")
    assert "permission denied" in cluster.ctl("--user", ":".join(ALICE), "defrag", member=learner, fails=True)
    with learner.client.as_user(*ROOT) as root:
        shrinks = lambda: cluster.tries("--user", ":".join(ROOT), "defrag", member=learner) and root.status()["db_size"] < 1 << 20
        poll(shrinks, "the learner's file shrinks", 0.1)
