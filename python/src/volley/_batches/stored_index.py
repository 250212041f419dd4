# SPDX-License-Identifier: Apache-2.0
"""Reads the index that pandas describes in the metadata of an Arrow table or a file."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Container, Iterable, Iterator
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq


def _list_indexes(schema: pa.Schema) -> list[Any]:
    """Each is the name of a column, or a dict for a RangeIndex, which has none."""
    return list((schema.pandas_metadata or {}).get("index_columns", ()))


def find_range_index(schema: pa.Schema, missing: Container[str], count_rows: Callable[[], int]) -> dict[str, range]:
    """Return the named RangeIndex if it is one of the missing columns. One of another length was made for other rows."""
    for index in _list_indexes(schema) if missing else ():
        if isinstance(index, dict) and index.get("name") is not None and str(index["name"]).strip() in missing:
            numbers = range(index["start"], index["stop"], index["step"])
            if len(numbers) == count_rows():
                return {str(index["name"]).strip(): numbers}
    return {}


def add_range_index(read: Callable[[], Iterable[pa.RecordBatch]], named: Iterable[str]) -> Iterator[pa.RecordBatch]:
    """Yield the batches of a table, with its RangeIndex as a column only if that is named: a new column changes all records."""
    index = None
    start = 0
    for batch in read():
        if index is None:
            index = find_range_index(batch.schema, set(named) - set(batch.schema.names), lambda: sum(map(len, read())))
        added = [pa.array(numbers[start : start + len(batch)], pa.int64()) for numbers in index.values()]
        yield pa.RecordBatch.from_arrays([*batch.columns, *added], [*batch.schema.names, *index]) if index else batch
        start += len(batch)


def has_own_labels(source: Any) -> bool:
    """Report whether pandas would give an Arrow table or a local file an unnamed index other than 0, 1, 2 …"""
    schema = _read_schema(os.path.expanduser(source)) if isinstance(source, str | os.PathLike) else getattr(source, "schema", None)
    for index in _list_indexes(schema) if isinstance(schema, pa.Schema) else ():
        is_shifted = isinstance(index, dict) and index.get("name") is None and (index["start"], index["step"]) != (0, 1)
        if is_shifted or index == "__index_level_0__":
            return True
    return False


def _read_schema(path: str) -> pa.Schema | None:
    for read in (pq.read_schema, lambda file: pa.ipc.open_file(file).schema) if os.path.isfile(path) else ():
        with contextlib.suppress(OSError, pa.ArrowException), pa.OSFile(path) as file:  # it has another format
            return read(file)
    return None
