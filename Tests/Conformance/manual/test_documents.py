"""The documents: links lead somewhere, and flags exist."""

import re
import subprocess

import pytest

from harness import releases
from harness.daemon import quorate

PAGES = sorted(
    path
    for path in [releases.ROOT / "README.md", releases.ROOT / "Sources" / "README.md", *(releases.ROOT / "docs").rglob("*.md")]
)
#: The links in the alert rules, messages and examples of releases up to 0.7.0. Operators copy those, so an upgrade keeps them.
RELEASED_LINKS = """
    backup.md#monitoring backup.md#take-a-backup-on-demand containers.md data-integrity.md#automatic-repair getting-started.md
    helm-bitnami.md helm.md kubernetes.md limits.md#connections limits.md#limits-for-each-tenant limits.md#the-memory-budget
    membership.md#automatic-promotion membership.md#replace-a-failed-host monitoring.md#a-target-is-down
    monitoring.md#certificates-of-clients monitoring.md#healthy-members monitoring.md#history-that-nothing-compacts
    monitoring.md#prometheus-and-grafana monitoring.md#slow-disks-and-frequent-elections
    monitoring.md#when-the-data-directory-is-gone proxy.md#health-checks-and-load-balancing runbook/README.md
    runbook/back-to-a-moment.md#take-a-backup-on-demand runbook/corrupt-member.md
    runbook/damaged-wal.md#if-no-other-member-survives runbook/from-v2.md runbook/full-disk.md
    runbook/learner.md#automatic-promotion runbook/nospace.md runbook/quorum-lost.md runbook/replace-a-dead-member.md
    runbook/restart-and-upgrade.md#pending-restarts runbook/swap-in-and-out.md tls.md#renewing-certificates
    zones.md#surviving-the-loss-of-a-zone zones.md#watch-its-lag
    helm.md#replace-a-member membership.md#surviving-the-loss-of-a-zone membership.md#watch-its-lag
    monitoring.md#a-broken-link-between-followers monitoring.md#a-wrong-clock monitoring.md#requests-do-not-complete
    reference/json.md runbook/corrupt-member.md#automatic-repair runbook/reverted-host.md
""".split()
#: Flags of other programs whose command lines the documents show.
OF_OTHERS = re.compile(r"^\s*(?:aws|etcdctl|etcdutl|curl|docker|helm|kubectl|skopeo|credential_process|journalctl|systemctl|swift|quorate-simulate|.*Conformance/run)\b")
#: Of Quorate's other programs and commands, and of `etcd grpc-proxy`, systemctl, kube-apiserver, kubeadm and ctr.
KNOWN = {
    "help", "filter", "seed", "trace", "span", "faults", "proxies", "shrink", "bugs", "bug", "count", "skip-hash-check", "experimental-leasing-prefix",
    "now", "no-block", "etcd-servers", "etcd-cafile", "etcd-certfile", "etcd-keyfile", "config", "control-plane", "rm", "net-host", "mount",
    "exec-id", "env", "upload-certs", "print-join-command", "certificate-key", "discovery-token-ca-cert-hash", "token",
}  # fmt: skip


def anchors(text):
    """As GitHub makes them out of headings."""
    headings = re.findall(r"^#+ (.*)$", text, re.M)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def exists(target, page):
    """Whether a link on that page leads somewhere."""
    path, _, anchor = target.partition("#")
    found = (page.parent / path).resolve() if path else page
    return found.exists() and (not anchor or anchor in anchors(found.read_text()))


@pytest.mark.parametrize("page", [*PAGES, releases.ROOT / "CHANGELOG.md"], ids=lambda page: str(page.relative_to(releases.ROOT)))
def test_links_lead_somewhere(page):
    targets = re.findall(r"\]\(([^)\s]+)\)", page.read_text())
    assert not [target for target in targets if "://" not in target and not exists(target, page)]


def test_released_links_lead_somewhere():
    assert not [target for target in RELEASED_LINKS if not exists(target, releases.ROOT / "docs" / "README.md")]


def test_guides_do_not_depend_on_design_notes():
    guides = [page for page in PAGES if page.parent.name in ("docs", "runbook") and page.name != "development.md"]
    assert guides
    assert not [page.name for page in guides if re.search(r"\]\((\.\./)?design/", page.read_text())]


def test_each_guarantee_names_a_test_that_exists():
    text = (releases.ROOT / "docs" / "guarantees.md").read_text()
    tables = re.findall(r"^\| promise \| test \|\n.*\n((?:\|.*\n)+)", text, re.M)
    promises = [row for table in tables for row in table.splitlines()]
    test_name = re.compile(r"`(test_\w+|[a-z]+[A-Z]\w+)`")
    assert promises
    assert not [row for row in promises if not test_name.search(row)]
    sources = "".join(path.read_text() for suffix in ("swift", "py") for path in (releases.ROOT / "Tests").rglob(f"*.{suffix}"))
    assert not set(test_name.findall(text)) - set(re.findall(r"\b(?:func|def) (\w+)", sources))


@pytest.mark.parametrize("folder", ["Sources", "packaging", "systemd"])
def test_messages_and_packaged_files_name_pages_that_exist(folder):
    """As docs/PAGE.md or "see PAGE.md". Manual pages escape their hyphens."""
    files = [path for path in (releases.ROOT / folder).rglob("*") if path.is_file() and path.suffix != ".md"]
    text = "".join(path.read_text(errors="replace") for path in files).replace("\\-", "-")
    targets = re.findall(r"(?:\bdocs/|\bsee (?!docs/))([a-z][\w/-]*\.md(?:#[\w-]+)?)", text)
    assert targets
    assert not [target for target in targets if not exists(target, releases.ROOT / "docs" / "README.md")]


def help_of(program):
    return subprocess.run([quorate().command[0], program, "--help"], capture_output=True, text=True, check=True).stdout


def flags_in(text):
    return set(re.findall(r"^  --([a-z0-9-]+)", text, re.M))


@pytest.fixture(scope="module")
def flags():
    """Every flag of the member, the proxy and the commands."""
    manual = subprocess.run([quorate().command[0], "generate", "manual", "commands"], capture_output=True, text=True, check=True).stdout
    commands = set(re.findall(r"--([a-z0-9-]+)", manual.replace("\\-", "-")))
    return flags_in(help_of("member")) | flags_in(help_of("proxy")) | flags_in(help_of("grpc-proxy")) | commands


def test_flags_in_documents_exist(flags):
    known = KNOWN | flags
    # The runbook's commands are run by test_runbook.py.
    for page in (page for page in PAGES if page.parent.name != "runbook"):
        for line in page.read_text().splitlines():
            if OF_OTHERS.match(line):
                continue
            for name in re.findall(r"(?<![\w-])--([a-z][a-z0-9-]+)", line):
                # `--peer-` stands for all that begin so.
                exists = any(flag.startswith(name) for flag in known) if name.endswith("-") else name in known
                assert exists, f"{page}: --{name}"
