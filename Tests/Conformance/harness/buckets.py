"""Small buckets of a page file, read without the software under test."""

import struct

LEAF = 2


def bucket(path, name):
    """Keys and values of a bucket at the top."""
    file = memoryview(path.read_bytes())
    (size,) = struct.unpack_from("<I", file, 24)
    root, *_ = max((struct.unpack_from("<5Q", file, page * size + 32) for page in (0, 1)), key=lambda meta: meta[-1])

    def rows(page):
        flags, count = struct.unpack_from("<HH", page, 8)
        for element in range(16, 16 + 16 * count, 16):
            if flags & LEAF:
                _, offset, key, value = struct.unpack_from("<4I", page, element)
                row = page[element + offset :]
                yield bytes(row[:key]), bytes(row[key : key + value])
            else:
                yield from rows(file[struct.unpack_from("<Q", page, element + 8)[0] * size :])

    header = dict(rows(file[root * size :]))[name]
    (own,) = struct.unpack_from("<Q", header)
    return dict(rows(file[own * size :] if own else header[16:]))
