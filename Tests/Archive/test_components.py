"""The licences, component lists and symbols of each kind of installation: see `make test-archive`."""

import json
import os
import re
import shlex
import stat
import subprocess
import tarfile
from pathlib import Path

import pytest

from harness import releases

ARCHIVE = Path(os.environ["QUORATE_ARCHIVE"])
BUILD = releases.ROOT / ".build"
STEM = "quorate_{}_{}".format(*re.fullmatch(r"quorate-(.*)-linux-(\w+)\.tar\.gz", ARCHIVE.name).groups())
RUNTIME = {
    "swift": ["swiftCore", "swift_Concurrency", "swiftSynchronization", "swiftGlibc"],
    "swift-corelibs-libdispatch": ["dispatch", "swiftDispatch", "BlocksRuntime"],
    "swift-experimental-string-processing": ["swift_StringProcessing", "swift_RegexParser"],
}


def run(*command):
    return subprocess.check_output(command, text=True)


class Shipped:
    def __init__(self, kind, root):
        self.kind, self.root = kind, root
        if kind == "archive":
            run("tar", "-xzf", ARCHIVE, "--strip-components=1", "-C", root)
            self.program, self.symbols = root / "quorate", BUILD / ARCHIVE.name.replace(".tar.gz", ".debug")
        elif kind == "package":
            run("dpkg-deb", "--extract", BUILD / f"{STEM}.deb", root)
            self.program, self.symbols = root / "usr/bin/quorate", BUILD / f"{STEM}.debug"
        elif kind == "installation":
            command = ["make", "-C", releases.ROOT, "install", "--assume-old=.build/release/quorate", f"DESTDIR={root}"]
            subprocess.run(command, check=True, umask=0o077)
        else:
            with tarfile.open(BUILD / f"{STEM}.oci.tar") as image:
                (layer,) = json.load(image.extractfile("manifest.json"))[0]["Layers"]
                subprocess.run(["tar", "-xz", "-C", root], input=image.extractfile(layer).read(), check=True)
            self.program, self.symbols = root / "usr/local/bin/quorate", BUILD / f"{STEM}.oci.debug"
        (bill,) = root.rglob("share/doc/quorate/sbom.cdx.json")
        libraries = [each for each in json.loads(bill.read_text())["components"] if each["type"] == "library"]
        self.versions = {each["name"]: each["version"] for each in libraries}
        self.licences = {name: (bill.parent / "licenses" / name).read_text() for name in self.versions}


PACKAGED = ["archive", "package", "image"]


@pytest.fixture(scope="module", params=[*PACKAGED, "installation"])
def shipped(request, tmp_path_factory):
    return Shipped(request.param, tmp_path_factory.mktemp(request.param))


def foreign_modules():
    """The source directory of each linked module that is not Quorate's."""
    objects = shlex.split((BUILD / "release/quorate.product/Objects.LinkFileList").read_text())
    modules = {re.search(r"/release/([^/]+)\.build/", path)[1] for path in objects}
    own = {path.name for path in (releases.ROOT / "Sources").rglob("*/")}
    assert "NIOCore" in modules - own
    for module in modules - own:
        (directory,) = BUILD.glob(f"checkouts/*/Sources/{module}")
        yield directory


def static_libraries():
    """All three programs are linked from the same objects. The link's own libsystemd.a no longer exists."""
    paths = map(Path, re.findall(r"^(/.*\.a):$", (BUILD / "release/quorate-static.d").read_text(), re.M))
    return [path.resolve() for path in paths if path.name != "libsystemd.a"]


def test_every_linked_package_is_listed_with_its_licence(shipped):
    for checkout in {module.parents[1] for module in foreign_modules()}:
        assert shipped.versions[checkout.name] in run("git", "-C", checkout, "tag", "--points-at", "HEAD").split()
        for file in [*checkout.glob("LICENSE*"), *checkout.glob("NOTICE*")]:
            assert file.read_text() in shipped.licences[checkout.name]


def test_code_that_a_package_bundles_keeps_its_copyright(shipped):
    texts = [path.read_text(errors="replace") for module in foreign_modules() for path in module.rglob("*") if path.is_file()]
    notices = {line for text in texts for line in re.findall(r"Copyright .*", text) if "Apple Inc" not in line}
    assert notices
    for notice in notices:
        assert any(notice in text for text in shipped.licences.values()), notice
    assert re.fullmatch(r"\d+\.\d+\.\d+", shipped.versions["llhttp"])


def test_the_swift_runtime_is_listed(shipped):
    projects = {f"lib{library}.a": name for name, libraries in RUNTIME.items() for library in libraries}
    linked = {projects[path.name] for path in static_libraries() if "swift_static" in path.parts}
    assert linked
    for name in linked:
        assert f"Swift version {shipped.versions[name]} " in run("swiftc", "-print-target-info")
        assert "Runtime Library Exception" in shipped.licences[name]


def test_c_libraries_are_listed_where_they_are_shipped(shipped):
    if shipped.kind == "archive":
        files = [path for path in static_libraries() if "swift_static" not in path.parts]
    else:
        files = [("/" / path.relative_to(shipped.root)).resolve() for path in shipped.root.rglob("*.so.*")]
    assert bool(files) == (shipped.kind in ("archive", "image")) == any(name.startswith("libssl") for name in shipped.versions)
    for file in files:
        package = run("dpkg-query", "--search", "*" + str(file).removeprefix("/usr")).partition(": ")[0]
        name, version = run("dpkg-query", "--show", "--showformat", "${Package} ${Version}", package).split()
        assert shipped.versions[name] == version
        assert shipped.licences[name] == Path(f"/usr/share/doc/{name}/copyright").read_text()


def test_every_user_can_read_the_licences(shipped):
    (bill,) = shipped.root.rglob("share/doc/quorate/sbom.cdx.json")
    paths = [bill, bill.parent, bill.parent / "licenses", *(bill.parent / "licenses").iterdir()]
    assert not [path for path in paths if not path.stat().st_mode & stat.S_IROTH]


@pytest.mark.parametrize("shipped", PACKAGED, indirect=True)
def test_the_symbols_belong_to_the_shipped_program(shipped):
    (build_id,) = re.findall(r"Build ID: \w+", run("readelf", "--notes", shipped.program))
    assert build_id in run("readelf", "--notes", shipped.symbols)
    assert ".symtab" not in run("readelf", "--sections", shipped.program)
    addresses = re.findall(r"^(\w+) [Tt] \$s4Raft", run("nm", "--no-sort", shipped.symbols), re.M)
    assert addresses
    assert re.search(r"Sources/Core/Raft/\w+\.swift:[1-9]", run("addr2line", "-e", shipped.symbols, *addresses))


def test_every_swift_package_is_pinned():
    pinned = dict(re.findall(r'/([\w-]+)\.git", exact: "(.*?)"', (releases.ROOT / "Package.swift").read_text()))
    resolved = json.loads((releases.ROOT / "Package.resolved").read_text())["pins"]
    assert pinned == {each["identity"]: each["state"]["version"] for each in resolved}
