# SPDX-License-Identifier: Apache-2.0
"""Gets a batch of small files from the worker, which reads them side by side, and sends their columns as Arrow lays them out."""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa

from .buffers import vector_to_array
from .source_file import DataClient

# In the order of the worker's answer: see fileBatch in internal/data/dataset/small_files.go.
_TYPES = {"path": pa.string(), "file": pa.string(), "stem": pa.string(), "bytes": pa.binary(), "error": pa.string()}


def read_small_files(client: DataClient, pieces: list[dict[str, Any]], names: list[str]) -> tuple[pa.Table, dict[int, str]]:
    """Return some columns of the files that can be read, and the errors of the others by their position in the batch."""
    wanted = [number for piece in pieces for number in (piece["record"], piece["count"])]
    chunks: list[pa.RecordBatch] = []
    errors: dict[int, str] = {}
    position = 0
    while wanted:
        columns, failed = _split_answer(client.read(records=wanted))
        count = len(columns["error"])
        chunk = pa.RecordBatch.from_arrays([columns[name] for name in names], names)
        errors |= {position + int(row): columns["error"][int(row)].as_py() for row in np.flatnonzero(failed)}
        chunks.append(chunk.filter(vector_to_array(~failed)) if failed.any() else chunk)
        position += count
        wanted = _drop_records(wanted, count)
    return pa.Table.from_batches(chunks), errors


def _split_answer(answer: bytes) -> tuple[dict[str, pa.Array], Any]:
    """Return the columns, which share the answer's memory, and for each file whether it has an error."""
    count = int.from_bytes(answer[:4], "little")
    offsets = np.frombuffer(answer, "<i4", len(_TYPES) * (count + 1), 4).reshape(len(_TYPES), count + 1)
    values = pa.py_buffer(answer)
    columns = {
        name: pa.Array.from_buffers(kind, count, [None, pa.py_buffer(own), values])
        for (name, kind), own in zip(_TYPES.items(), offsets, strict=True)
    }
    return columns, offsets[-1, 1:] > offsets[-1, :-1]


def _drop_records(pairs: list[int], count: int) -> list[int]:
    """Remove so many records from the start of pairs of first and count."""
    for at in range(0, len(pairs), 2):
        first, length = pairs[at : at + 2]
        if count < length:
            return [first + count, length - count, *pairs[at + 2 :]]
        count -= length
    return []
