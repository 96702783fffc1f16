#!/usr/bin/env python3
"""Writes the licences and a CycloneDX list of all that a program contains: packaging/components.py PROGRAM VERSION DIRECTORY

Versions and texts come from the build. Tests/Archive/test_components.py compares the list with the linker's input.
`make install` runs this on any distribution, so a dynamic program needs only Python 3.9 and readelf.
"""

from __future__ import annotations

import json
import os
import platform
import re
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote, urlencode

ROOT: Path = Path(__file__).resolve().parent.parent
SWIFT_LICENCE: str = "Apache-2.0 WITH Swift-exception"
SWIFT_PACKAGES: dict[str, str] = {"swift-atomics": SWIFT_LICENCE, "swift-collections": SWIFT_LICENCE, "swift-nio": "Apache-2.0"}


@dataclass
class Component:
    name: str
    version: str
    #: The package URL, by which scanners look up advisories.
    purl: str
    #: For licenses/VERSIONS.
    origin: str
    text: bytes
    #: An SPDX expression. Debian's copyright files have none.
    licence: str = ""
    #: For a component whose advisories are not filed under its package URL.
    cpe: str = ""
    debian_source: str = ""

    def entry(self) -> dict[str, object]:
        licence = {"expression": self.licence} if self.licence else {"license": {"name": f"See licenses/{self.name}"}}
        entry = {"type": "library", "bom-ref": self.purl, "name": self.name, "version": self.version, "purl": self.purl}
        if self.debian_source:
            # Debian files advisories by source package, and Trivy ignores the one in the package URL.
            entry |= {"properties": [{"name": "aquasecurity:trivy:SrcName", "value": self.debian_source}]}
        return entry | {"licenses": [licence]} | ({"cpe": self.cpe} if self.cpe else {})


def output(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, env=os.environ | {"LC_ALL": "C"}).stdout


def extract(what: str, pattern: str, path: Path) -> str:
    if not (found := re.search(pattern.encode(), path.read_bytes(), re.S)):
        sys.exit(f"Cannot find {what} in {path}.")
    return found[1].decode()


def swift_packages(build: Path) -> Iterable[Component]:
    state = json.loads((build / "workspace-state.json").read_text())["object"]["dependencies"]
    versions = {each["packageRef"]["identity"]: each["state"].get("checkoutState", {}).get("version") for each in state}
    for name, licence in SWIFT_PACKAGES.items():
        if not (version := versions.get(name)):
            sys.exit(f"{build} has no released version of {name}.")
        checkout, source = build / "checkouts" / name, f"github.com/apple/{name}"
        text = b"".join(path.read_bytes() for path in [checkout / "LICENSE.txt", *checkout.glob("NOTICE.txt")])
        yield Component(name, version, f"pkg:swift/{source}@{version}", source, text, licence)


def bundled_with_nio(checkout: Path) -> Iterable[Component]:
    llhttp = checkout / "Sources/CNIOLLHTTP"
    version = ".".join(
        extract("the version", rf"LLHTTP_VERSION_{part} (\d+)", llhttp / "include/c_nio_llhttp.h")
        for part in ("MAJOR", "MINOR", "PATCH")
    )
    text, cpe = (llhttp / "LICENSE").read_bytes(), f"cpe:2.3:a:llhttp:llhttp:{version}:*:*:*:*:*:*:*"
    yield Component("llhttp", version, f"pkg:github/nodejs/llhttp@v{version}", "swift-nio", text, "MIT", cpe)

    sha1 = checkout / "Sources/CNIOSHA1/c_nio_sha1.c"
    version = extract("the version", r"\$KAME: sha1.c,v (\S+)", sha1)
    text = extract("the licence", r"(/\*-\n.*?\*/\n)", sha1).encode()
    yield Component("kame-sha1", version, f"pkg:generic/kame-sha1@{version}", "swift-nio", text, "BSD-3-Clause")

    # Only preprocessor macros, for which swift-nio has a notice but no licence text. The terms are the same as llhttp's.
    version = extract("the commit", r"uSHET/blob/(\w+)", checkout / "NOTICE.txt")
    text = extract("the notice", r"([^\n]*uSHET\n.*?)\n---", checkout / "NOTICE.txt").encode()
    text += extract("the terms", r"(\nPermission is hereby.*)", llhttp / "LICENSE").encode()
    yield Component("ushet", version, f"pkg:github/18sg/ushet@{version}", "swift-nio", text, "MIT")


def swift_runtime(program: Path, build: Path) -> Iterable[Component]:
    version = extract("debug information with the compiler's version", r"Swift version (\d[\w.-]*)", program)
    # Toolchains keep this same text in different places.
    text = (build / "checkouts/swift-collections/LICENSE.txt").read_bytes()
    for name in "swift", "swift-corelibs-libdispatch", "swift-experimental-string-processing":
        purl = f"pkg:github/swiftlang/{name}@swift-{version}-RELEASE"
        yield Component(name, version, purl, "the Swift toolchain", text, SWIFT_LICENCE)


def debian_package(package: str, system: str, release: str) -> Component:
    fields = "${Package} ${Version} ${Architecture} ${source:Package}"
    name, version, architecture, source = output("dpkg-query", "--show", "--showformat", fields, package).split()
    qualifiers = urlencode({"arch": architecture, "distro": f"{system}-{release}", "upstream": source})
    purl = f"pkg:deb/{system}/{quote(name)}@{quote(version, safe=':')}?{qualifiers}"
    if not (path := Path(f"/usr/share/doc/{name}/copyright")).exists():
        sys.exit(f"The licence {path} is missing. Reinstall {name} with its documentation.")
    return Component(name, version, purl, f"the Debian source package {source}", path.read_bytes(), debian_source=source)


def static_packages(program: Path) -> set[str]:
    """Empty for a dynamic program: its libraries are the host's, whose package manager lists them."""
    if "(NEEDED)" in output("readelf", "--dynamic", program):
        return set()
    return set(output(ROOT / "packaging/archive/packages", program).split())


def documents(program: Path, version: str, packages: set[str]) -> dict[str, bytes]:
    """The files for share/doc/quorate. `packages` are the Debian packages that are shipped in or with the program."""
    build = next((each for each in program.resolve().parents if (each / "workspace-state.json").exists()), ROOT / ".build")
    components = [*swift_packages(build), *bundled_with_nio(build / "checkouts/swift-nio"), *swift_runtime(program, build)]
    if packages:
        host = platform.freedesktop_os_release()
        system, release = host["ID"], host.get("VERSION_ID", "unstable")
        components += [debian_package(package, system, release) for package in packages]
    components.sort(key=lambda each: each.purl)

    files = {f"licenses/{each.name}": each.text for each in components}
    files["licenses/quorate"] = (ROOT / "packaging/debian/copyright").read_bytes()
    files["licenses/VERSIONS"] = "".join(f"{each.name} {each.version}, from {each.origin}\n" for each in components).encode()
    entries = [each.entry() for each in components]
    if packages:
        # Debian's copyright files refer to these texts, and scanners choose their advisories by the distribution.
        for path in Path("/usr/share/common-licenses").iterdir():
            files[f"licenses/common-licenses/{path.name}"] = path.read_bytes()
        entries.append({"type": "operating-system", "bom-ref": system, "name": system, "version": release})
    subject = {"type": "application", "bom-ref": "quorate", "name": "quorate", "version": version}
    # It has no serial number or time, so that builds are reproducible.
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": subject | {"licenses": [{"expression": "Apache-2.0"}]}},
        "components": entries,
        "dependencies": [{"ref": "quorate", "dependsOn": [each.purl for each in components]}],
    }
    return files | {"sbom.cdx.json": (json.dumps(bill, indent=2) + "\n").encode()}


def main() -> None:
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    program, version, directory = Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3])
    for name, data in documents(program, version, static_packages(program)).items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_bytes(data)


if __name__ == "__main__":
    main()
