"""Reproducible tar files and OCI image layouts, for build-image and build-image-index."""

import hashlib
import io
import json
import tarfile
from pathlib import Path, PurePosixPath

MEDIA_TYPE = "application/vnd.oci.image."


class Archive:
    """A tar file whose entries are sorted, belong to root and have the same time."""

    def __init__(self, timestamp: int) -> None:
        self.timestamp = timestamp
        self.entries: dict[str, tuple[tarfile.TarInfo, bytes]] = {}

    def add(self, path: str, kind: bytes, mode: int, data: bytes = b"", target: str = "") -> None:
        entry = tarfile.TarInfo(path.lstrip("/"))
        entry.type, entry.mode, entry.size, entry.linkname, entry.mtime = kind, mode, len(data), target, self.timestamp
        self.entries[entry.name] = (entry, data)
        parent = str(PurePosixPath(entry.name).parent)
        if parent != "." and parent not in self.entries:
            self.directory(parent)

    def directory(self, path: str, mode: int = 0o755) -> None:
        self.add(path, tarfile.DIRTYPE, mode)

    def file(self, path: str, data: bytes, mode: int = 0o644) -> None:
        self.add(path, tarfile.REGTYPE, mode, data)

    def link(self, path: str, target: str) -> None:
        self.add(path, tarfile.SYMTYPE, 0o777, target=target)

    def copy(self, path: str, mode: int = 0o644) -> None:
        self.file(path, Path(path).read_bytes(), mode)

    def serialize(self) -> bytes:
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as archive:
            for name in sorted(self.entries):
                entry, data = self.entries[name]
                archive.addfile(entry, io.BytesIO(data))
        return buffer.getvalue()


def encode(value: object) -> bytes:
    return json.dumps(value, sort_keys=True, separators=(",", ":")).encode()


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def blob_path(data: bytes) -> str:
    return "blobs/" + digest(data).replace(":", "/")


def index(manifests: list[dict[str, object]]) -> bytes:
    return encode({"schemaVersion": 2, "mediaType": MEDIA_TYPE + "index.v1+json", "manifests": manifests})


class Layout(Archive):
    def blob(self, kind: str, data: bytes) -> dict[str, object]:
        """Returns the blob's descriptor."""
        self.file(blob_path(data), data)
        return {"mediaType": MEDIA_TYPE + kind, "digest": digest(data), "size": len(data)}

    def set_image(self, name: str, descriptor: dict[str, object]) -> None:
        annotations = {"org.opencontainers.image.ref.name": name, "io.containerd.image.name": name}
        self.file("index.json", index([descriptor | {"annotations": annotations}]))
        self.file("oci-layout", encode({"imageLayoutVersion": "1.0.0"}))
