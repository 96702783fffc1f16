"""Every listener of every daemon after `init` and `join`, with each kind of caller."""

import http.client
import json
import pathlib
import shutil
import socket
import ssl
import subprocess

from harness import web
from harness.accounts import NOBODY, as_account, needs_root
from harness.daemon import free_ports, poll, quorate
from harness.timing import DEADLINE

CALLERS = ["root", "account", "origin", "application", "worker", "removed"]
READ = ("POST", "/v3/kv/range", '{"key": "aw=="}')
ADMINISTER = ("POST", "/v3/auth/role/add", '{"name": "NAME"}')
#: The callers that each listener serves. Applications, workers and removed hosts call from elsewhere, with their certificates.
TABLE = [
    ("client port", READ, {"root", "application", "worker"}),
    ("client port", ADMINISTER, {"root", "application"}),
    ("client port", ("GET", "/debug/vars", None), {"root", "application", "worker"}),
    ("peer port", ("GET", "/members", None), {"root"}),
    ("control socket", ("GET", "/v1/settings", None), {"root"}),
    ("member's metrics", READ, set()),
    ("proxy", READ, {"root"}),
    ("proxy", ADMINISTER, set()),
    ("proxy", ("GET", "/v2/keys", None), {"root"}),
    ("proxy", ("GET", "/metrics", None), {"root"}),
    ("proxy", ("POST", "/proxy/allowed-users", ""), set()),
    ("proxy's metrics", READ, set()),
    ("proxy's metrics", ("POST", "/proxy/allowed-users", ""), set()),
    ("proxy's socket", ("POST", "/proxy/allowed-users", ""), {"root"}),
    ("backup's socket", ("GET", "/v1/settings", None), {"root"}),
    ("console", ("POST", "/api/leases", "{}"), {"root"}),
]


def is_served(address, request, user, credentials, headers):
    method, path, body = request
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if credentials:
        context.load_cert_chain(*credentials)
    connection = http.client.HTTPConnection(*(address if isinstance(address, tuple) else ["localhost"]))
    try:
        with as_account(user):
            connection.sock = socket.socket(socket.AF_INET if isinstance(address, tuple) else socket.AF_UNIX)
            connection.sock.settimeout(DEADLINE)
            connection.sock.connect(address)
        if credentials is not None:
            connection.sock = context.wrap_socket(connection.sock)
        connection.request(method, path, body, headers)
        return connection.getresponse().status < 300
    except (ConnectionError, PermissionError, ssl.SSLError):
        return False
    finally:
        connection.close()


def listening_ports(process):
    own = {str(link.readlink()) for link in pathlib.Path(f"/proc/{process.pid}/fd").iterdir() if link.exists()}
    rows = [line.split() for name in ("tcp", "tcp6") for line in pathlib.Path("/proc/net", name).read_text().splitlines()]
    return {int(row[1][-4:], 16) for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in own}


@needs_root
def test_who_is_served_where(hosts, tmp_path, request):
    member, worker = hosts.new(), hosts.new()
    member_metrics, proxy_metrics, console_port = free_ports(3)
    member.init()
    member.configure(f"listen-metrics-urls: http://127.0.0.1:{member_metrics}")
    member.start()
    worker.join(member.invite("proxy"))
    with (worker.folder / "proxy.yaml").open("a") as file:
        file.write(f"v2-prefix: /v2\nlisten-metrics-urls: http://127.0.0.1:{proxy_metrics}\n")
    worker.start("proxy")
    member("cert", "issue", "--client", "app", "--out", tmp_path / "app")
    removed = hosts.new()
    removed.join(member.invite())
    old = shutil.copytree(removed.pki, tmp_path / "old")
    member("leave", member.member_id(""))
    words = ["console", "--listen", f"127.0.0.1:{console_port}", "--endpoints", worker.endpoint]
    console = subprocess.Popen([quorate().command[0], *words], stdout=subprocess.PIPE, text=True)
    request.addfinalizer(lambda: (console.kill(), console.communicate()))
    session = json.dumps({"secret": console.stdout.readline().strip().partition("#secret=")[2]})
    token = json.loads(web.request(console_port, "/api/session", "POST", session).text)["token"]

    name, secret = (member.folder / "member/member/quorate.control").read_text().split()
    abstract = f"\0quorate/{(member.folder / 'member/member').stat().st_ino}/{name}"
    backup_socket = member.folder / "backup/backup.sock"
    # The address, whether it has TLS, and the header fields that only root can know.
    listeners = {
        "client port": ((member.address, member.client_port), True, {}),
        "peer port": ((member.address, member.peer_port), True, {}),
        "control socket": (abstract.ljust(108, "\0"), False, {"quorate-secret": secret}),
        "member's metrics": (("127.0.0.1", member_metrics), False, {}),
        "proxy": ((worker.address, worker.client_port), False, {}),
        "proxy's metrics": (("127.0.0.1", proxy_metrics), False, {}),
        "proxy's socket": (str(worker.folder / "proxy/proxy.sock"), False, {}),
        "backup's socket": (str(backup_socket), False, {}),
        "console": (("127.0.0.1", console_port), False, {"authorization": f"Bearer {token}"}),
    }

    def attempt(listener, call, caller):
        address, has_tls, secrets = listeners[listener]
        use = "peer" if listener == "peer port" else "admin"
        files = {
            "root": (member.pki / f"{use}.pem", member.pki / "member.key"),
            # A browser presents its user's certificate for any page.
            "origin": (tmp_path / "app/cert.pem", tmp_path / "app/key.pem"),
            "application": (tmp_path / "app/cert.pem", tmp_path / "app/key.pem"),
            "worker": (worker.folder / "proxy/pki/cert.pem", worker.folder / "proxy/pki/key.pem"),
            "removed": (old / f"{use}.pem", old / "member.key"),
        }
        headers = {"root": secrets, "origin": {"Origin": "https://other.example"}}.get(caller, {})
        call = (*call[:2], call[2] and call[2].replace("NAME", listener + caller))
        return is_served(
            address, call, 0 if caller in ("root", "origin") else NOBODY, files.get(caller, ()) if has_tls else None, headers
        )

    with member.backing_up() as backups:
        poll(backup_socket.exists, "the backup service listens")
        ports = {address[1] for address, _, _ in listeners.values() if isinstance(address, tuple)}
        assert set().union(*map(listening_ports, (member.process, worker.process, backups, console))) == ports
        served = [(listener, call, {each for each in CALLERS if attempt(listener, call, each)}) for listener, call, _ in TABLE]
    assert served == TABLE
