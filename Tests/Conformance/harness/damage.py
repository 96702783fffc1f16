"""Damage to a member's files."""

import os
import pathlib

from .faults import Faults
from .wal import end_of_records

BLOCK = 4096
KINDS = ["flipped", "zeroed", "unreadable"]


def damage_block(path: pathlib.Path, offset: int, kind: str, faults: Faults) -> None:
    """Damages the block that holds the byte at `offset`. A flip changes one bit of that byte."""
    start = offset // BLOCK * BLOCK
    with open(path, "r+b") as file:
        if kind == "flipped":
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)
        elif kind == "zeroed":
            os.pwrite(file.fileno(), bytes(min(BLOCK, path.stat().st_size - start)), start)
        else:
            faults.begin("bad", f"{path.stat().st_ino} {start}")


def zero_end_of_wal(data_dir: pathlib.Path, blocks: int = 1) -> None:
    """Zeroes the last blocks that hold records."""
    segment = max(data_dir.glob("member/wal/*.wal"))
    end = end_of_records(segment.read_bytes())
    for number in range(blocks):
        damage_block(segment, end - 1 - number * BLOCK, "zeroed", None)


def flip_entry(wal_dir, text):
    """Flips a bit in the first record that holds `text`."""
    for segment in sorted(wal_dir.glob("*.wal")):
        with open(segment, "r+b") as file:
            if (at := file.read(1 << 20).find(text)) >= 0:
                file.seek(at)
                file.write(bytes([text[0] ^ 1]))
                return
    raise AssertionError(f"no record holds {text!r}")
