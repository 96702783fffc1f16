"""Programs that others wrote for etcd, at a member and through the proxy. `Tests/Conformance/fetch-clients` installs them."""

import json
import os

import pytest

from harness import releases
from harness.daemon import quorate
from harness.deployment import binary_under_test, run
from harness.patroni import FOLDER, POSTGRES, patroni_nodes
from harness.pki import Authority

pytestmark = pytest.mark.slow


@pytest.fixture(params=["member", "proxy"])
def endpoint(request, daemons, proxies):
    member = daemons(quorate(), "m", flags=["--bcrypt-cost", "4"]).start()
    return member.endpoint if request.param == "member" else proxies([member.endpoint], mode="http").start().endpoint


#: The suites ask port 2379, so they get a network of their own. The servers end with the first process in it.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--kill-child", "--mount-proc"]
SUITE = """
ip link set lo up
"$BINARY" member --compatibility-version "$LINE" --data-dir "$PLACE/member" --log-level warn --bcrypt-cost 4 \\
    --listen-client-urls "$MEMBER" --advertise-client-urls "$MEMBER" &
[ "$MEMBER" = "$USUAL" ] || "$BINARY" proxy --mode http --data-dir "$PLACE/proxy" --endpoints "$MEMBER" --listen-client-urls "$USUAL" &
"$BINARY" ctl --endpoints "$USUAL" wait --healthy
"$PYTHON" -m pytest -q -rs --tb=short -o addopts= -p no:cacheprovider
"""


@pytest.mark.parametrize("way", ["member", "proxy"])
@pytest.mark.parametrize("client", ["etcd3gw", "aetcd"])
def test_own_suite(reference, tmp_path, client, way):
    source = next((each for each in FOLDER.glob(f"sources/{client}-*") if each.is_dir()), None) or pytest.skip(f"{client} is not installed")
    if (tried := run(*ISOLATED, "ip", "link", "set", "lo", "up")).returncode:
        pytest.skip(f"no network namespace: {tried.stderr}")
    usual = "http://127.0.0.1:2379"
    environment = {
        "BINARY": binary_under_test(), "LINE": releases.line, "PLACE": str(tmp_path), "PYTHON": str(FOLDER / "bin/python"),
        "USUAL": usual, "MEMBER": usual if way == "member" else "http://127.0.0.1:2479",
        "PATH": f"{reference.folder}:{os.environ['PATH']}", "no_proxy": "localhost,127.0.0.1",
    }  # fmt: skip
    done = run(*ISOLATED, "sh", "-ec", SUITE, env=environment, cwd=source, seconds=600)
    print(done.stdout)
    assert done.returncode == 0 and "etcd3 is not available" not in done.stdout, done.stderr[-2000:]


@pytest.mark.skipif(not (FOLDER / "bin/patroni").exists(), reason="Patroni is not installed")
@pytest.mark.skipif(POSTGRES is None, reason="PostgreSQL is not installed")
def test_patroni_switches_and_fails_over(endpoint):
    with patroni_nodes(endpoint, quick=True) as start:
        first, second = start("first", "primary"), start("second", "replica")
        first.answers("create table notes as select 1 as number", "SELECT 1")
        second.answers("select sum(number) from notes", "1")
        first.hands_over(second)
        second.becomes("primary")
        first.becomes("replica")
        second.answers("insert into notes values (2)", "INSERT 0 1")
        first.answers("select sum(number) from notes", "3")
        second.close()
        first.becomes("primary")
        first.answers("insert into notes values (4)", "INSERT 0 1")
        first.answers("select sum(number) from notes", "7")


@pytest.mark.parametrize("way, known_by", [("member", "certificate"), ("member", "password"), ("tcp", "certificate"), ("http", "password")])
def test_load_of_a_kubernetes_with_certificates_and_users(daemons, proxies, tmp_path, way, known_by):
    authority = Authority(tmp_path / "pki")
    server, stranger, apiserver = map(authority.issue, ("server", "stranger", "apiserver"))

    def showing(pair):
        return ["--cacert", authority.certificate, "--cert", pair.certificate, "--key", pair.key]

    serving = ["--client-cert-auth", f"--trusted-ca-file={authority.certificate}", f"--cert-file={server.certificate}", f"--key-file={server.key}"]
    member = daemons(quorate(), "m", flags=[*serving, "--bcrypt-cost", "4"])
    member.client_scheme = "https"
    url = member.spawn().client_url
    # Only root may compact, as API servers do.
    for words in ("wait --healthy", "user add root:secret", "user add apiserver:hidden", "user grant-role apiserver root", "auth enable"):
        done = run(binary_under_test(), "ctl", "--endpoints", url, *showing(stranger), *words.split())
        assert done.returncode == 0, done
    if way != "member":
        nameless = authority.issue("proxy", subject="/O=proxies")
        proxy = proxies([url], *showing(nameless), *(serving if way == "http" else []), mode=way, scheme="https" if way == "http" else "http")
        proxy.start_without_waiting()
        url = f"https://{proxy.wait_for_all(1).endpoint}"
    assert "permission denied" in run(binary_under_test(), "ctl", "--endpoints", url, *showing(stranger), "get", "/registry").stderr
    who = showing(apiserver) if known_by == "certificate" else [*showing(stranger), "--user", "apiserver:hidden"]
    load = ["--nodes", 300, "--duration", "8s", "--compact-interval", "3s", "--json"]
    done = run(binary_under_test(), "benchmark", "kubernetes", "--endpoints", url, *who, *load, seconds=180)
    assert done.returncode == 0, done
    results = {each["name"]: each for each in json.loads(done.stdout)["results"]}
    assert not [each["errors"] for each in results.values() if each["errors"]]
    assert all(results[name]["requests"] for name in ("leases", "nodes", "pods", "watchers' lag")), results
