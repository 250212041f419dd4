# SPDX-License-Identifier: Apache-2.0
"""Reads a file that is a record's data.

Its content is in the record's identity. So the worker's hook, which knows this module by name, does not note these reads.
"""

import os

# With open(), a small file would take half as long again.
_FIRST_READ_BYTES = 64 << 10


def read_record_file(path: str) -> bytes:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        chunks = []
        size = _FIRST_READ_BYTES
        while chunk := os.read(descriptor, size):
            chunks.append(chunk)
            if len(chunk) == size:
                size *= 4
        return b"".join(chunks)
    finally:
        os.close(descriptor)
