"""docs/design/interfaces.md lists the private routes, gRPC methods and state files that the string literals in Sources name."""

import re

from harness import releases

SOURCES = releases.ROOT / "Sources"
DESIGN = releases.ROOT / "docs" / "design"
#: etcd's own routes, where they look like Quorate's.
ETCD_ROUTES = {"/members/hashkv", "/members/promote/", "/leases/internal", "/proxy/health", "/proxy/metrics"}
ETCD_ENDPOINTS = {"/version", "/health", "/metrics", "/livez", "/readyz", "/raft"}


def in_sources(pattern):
    """The matches outside comments. The files of `quorate debug`'s archive are not state."""
    files = [path for path in SOURCES.rglob("*.swift") if not path.is_relative_to(SOURCES / "Tools" / "Status" / "Debug")]
    lines = [line for path in files for line in path.read_text().splitlines() if not line.lstrip().startswith("//")]
    return set(re.findall(pattern, "\n".join(lines)))


def in_tables(document):
    """The words that the document's tables set as code, without their queries."""
    rows = [line for line in (DESIGN / document).read_text().splitlines() if line.startswith("|")]
    return {word.partition("?")[0] for row in rows for code in re.findall(r"`([^`]+)`", row) for word in code.split()}


def test_private_routes_are_listed():
    routes = in_sources(r'"(/(?:quorate|members|leases|v1|proxy)/[a-z0-9/-]+)"') - ETCD_ROUTES
    routes |= in_sources(r'(?:case|request\.path ==) "(/[a-z-]+)"') - ETCD_ENDPOINTS
    assert len(routes) >= 40
    # A literal that ends in a slash is a prefix, which the document continues with parameters in capitals.
    listed = {re.sub(r"[A-Z][A-Z/]*$", "", word) for word in in_tables("interfaces.md")}
    assert not routes - listed


def test_private_grpc_methods_are_listed():
    methods = {f"{service}/{method}" for service, method in in_sources(r'\("(quorate\.\w+)", "(\w+)", \.')}
    assert len(methods) >= 3
    assert not methods - in_tables("interfaces.md")


def test_state_files_are_listed():
    """Only names without interpolation are found. The files of a backup destination have their own table."""
    names = in_sources(r'["/]([a-z][a-z0-9-]*\.json)"')
    assert len(names) >= 12
    listed = {word.rpartition("/")[2] for word in in_tables("interfaces.md") | in_tables("backups.md")}
    assert not names - listed
