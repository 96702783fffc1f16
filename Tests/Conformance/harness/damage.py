"""Damage to a stopped member's write-ahead log."""


def flip_entry(wal_dir, text):
    """Flips a bit in the first record that holds `text`."""
    for segment in sorted(wal_dir.glob("*.wal")):
        with open(segment, "r+b") as file:
            if (at := file.read(1 << 20).find(text)) >= 0:
                file.seek(at)
                file.write(bytes([text[0] ^ 1]))
                return
    raise AssertionError(f"no record holds {text!r}")
