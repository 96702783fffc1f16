"""Container images of programs on this machine, since the nodes have no registry."""

import hashlib
import io
import json
import re
import subprocess
import tarfile
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Image:
    archive: Path
    name: str

    @property
    def tag(self) -> str:
        return self.name.rpartition(":")[2]

    @staticmethod
    def read(archive: Path) -> "Image":
        with tarfile.open(archive) as opened:
            return Image(archive, json.load(opened.extractfile("manifest.json"))[0]["RepoTags"][0])


def output(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def libraries(program: Path) -> set[str]:
    # conda-forge's Go programs need the loader, although ldd reports them as static.
    loader = re.findall(r"interpreter: (\S+)\]", output("readelf", "--program-headers", program))
    return {*loader, *re.findall(r"(/\S+) \(0x", output("ldd", program))}


def tar(files: dict[str, bytes], links: dict[str, str]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, data in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.size, entry.mode = len(data), 0o755
            archive.addfile(entry, io.BytesIO(data))
        for path, target in links.items():
            entry = tarfile.TarInfo(path.lstrip("/"))
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            archive.addfile(entry)
    return buffer.getvalue()


def build(folder: Path, name: str, program: Path, commands: list[str], entry_point: list[str] | None = None) -> Image:
    """An image that has `program` in /usr/local/bin under each name in `commands`."""
    first, *others = (f"/usr/local/bin/{command}" for command in commands)
    files = {first: program.read_bytes()} | {path: Path(path).read_bytes() for path in libraries(program)}
    layer = tar(files, dict.fromkeys(others, first))
    configuration = {
        "architecture": output("dpkg", "--print-architecture").strip(),
        "os": "linux",
        "config": {"Env": ["PATH=/usr/local/bin"], "Entrypoint": entry_point},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    documents = {
        "config.json": configuration,
        "manifest.json": [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer"]}],
    }
    archive = folder / (re.sub("[/:]", "_", name) + ".tar")
    archive.write_bytes(tar({"layer": layer} | {path: json.dumps(value).encode() for path, value in documents.items()}, {}))
    return Image(archive, name)
