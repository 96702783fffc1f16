"""The page file's checksums, implemented a second time from docs/design/checksums.md."""

import os
import pathlib
import struct
import sys

from .wal import checksum

BLOCK = 4096
LEAF, BUCKET = 2, 1
POLYNOMIAL = 0x82F63B78


def page_file(data_dir: pathlib.Path) -> pathlib.Path:
    return data_dir / "member" / "snap" / "db"


def flip(path: pathlib.Path, text: bytes) -> None:
    """Flips the last bit of every copy of `text`, in place, so that a running member sees it too."""
    content = path.read_bytes()
    assert text in content
    _store(path, content, content.replace(text, text[:-1] + bytes([text[-1] ^ 1])))


def zero(path: pathlib.Path, text: bytes) -> None:
    """Zeroes every block that holds `text`."""
    content = path.read_bytes()
    assert text in content
    blocks = (content[at : at + BLOCK] for at in range(0, len(content), BLOCK))
    _store(path, content, b"".join(bytes(len(block)) if text in block else block for block in blocks))


def falsify(path: pathlib.Path, old: bytes, new: bytes) -> None:
    """Changes bytes in place and makes the checksums match, as a flipped bit in memory would.

    The member may be running if the bucket has pages of its own, because the root page then keeps its checksum.
    """
    content = path.read_bytes()
    assert old in content
    changed = bytearray(content.replace(old, new))
    meta = max((16, BLOCK + 16), key=lambda at: struct.unpack_from("<Q", changed, at + 48))
    if any(changed[meta + 64 : meta + 72]):
        (root,) = struct.unpack_from("<Q", changed, meta + 16)
        struct.pack_into("<I", changed, meta + 64, _seal(changed, root * BLOCK))
        struct.pack_into("<I", changed, meta + 68, checksum(changed[meta : meta + 68]))
    _store(path, content, changed)


def _store(path: pathlib.Path, old: bytes, new: bytes | bytearray) -> None:
    with open(path, "r+b") as file:
        for at in range(0, len(old), BLOCK):
            if old[at : at + BLOCK] != new[at : at + BLOCK]:
                os.pwrite(file.fileno(), new[at : at + BLOCK], at)


def _seal(file: bytearray, node: int) -> int:
    """Corrects the checksums in and below a node, and returns its own; 0 if it has none."""
    kind, count = struct.unpack_from("<HH", file, node + 8)
    table_end = node + 16 + 16 * count
    if count and struct.unpack_from("<I", file, node + (20 if kind == LEAF else 16))[0] != 16 * count + 4:
        return 0
    covered = bytes(file[node:table_end])
    for element in range(node + 16, table_end, 16):
        if kind == LEAF:
            flags, position, key_size, value_size = struct.unpack_from("<IIII", file, element)
            key = element + position
            if flags & BUCKET:
                _seal_bucket(file, key + key_size)
            struct.pack_into("<I", file, key - 4, checksum(file[key : key + key_size + value_size]))
            covered += file[key - 4 : key]
        else:
            position, key_size, child = struct.unpack_from("<IIQ", file, element)
            key = element + position
            struct.pack_into("<I", file, key - 4, _seal(file, child * BLOCK))
            covered += file[key - 4 : key + key_size]
    return max(1, checksum(covered))


def _seal_bucket(file: bytearray, header: int) -> None:
    root, _, sequence, before = struct.unpack_from("<QIII", file, header)
    if root == 0:
        _seal(file, header + 16)
        return
    link = _seal(file, root * BLOCK)
    # The unused sequence number cancels the change, so that the row keeps its checksum.
    change = link ^ before
    for _ in range(32):
        change = (change ^ POLYNOMIAL) << 1 | 1 if change >> 31 else change << 1
    struct.pack_into("<II", file, header + 12, sequence ^ change, link)


if __name__ == "__main__":
    falsify(pathlib.Path(sys.argv[1]), sys.argv[2].encode(), sys.argv[3].encode())
