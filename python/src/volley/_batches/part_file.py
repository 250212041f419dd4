# SPDX-License-Identifier: Apache-2.0
"""One Parquet part while it is written."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from .columns import is_list
from .row_files import FileArchive
from .rows import Rows
from .tensor_writer import TensorWriter, has_mostly_tensors
from .writeback import Writeback

_PART_BYTES = 128 << 20
# A small row group is still in the CPU's cache when it is written. One with few rows grows on, since each lengthens the footer.
# So does that of a TensorWriter, which copies the floats only once, and has more work for each group.
_MIN_GROUP_BYTES, _MIN_GROUP_ROWS, _MAX_GROUP_BYTES = 2 << 20, 512, 8 << 20
# Bounds the line that tells the worker of a part.
_PART_RECORDS = 250_000
# The records of a part wait until all its files are stored.
_PART_FILES = 16_384
# A batch takes about so much memory for each column, however few rows it has.
_COLUMN_OVERHEAD_BYTES = 512
# In a sample of this size, a column with up to 10,000 different labels most likely repeats one.
_SAMPLE_ROWS = 256
_KEY_TYPES = (pa.int32(), pa.int64(), pa.uint64(), pa.string(), pa.large_string())


def measure_memory(table: pa.Table) -> int:
    return int(table.get_total_buffer_size() + table.num_columns * _COLUMN_OVERHEAD_BYTES)


def append_runs(runs: list[int], ids: Sequence[int]) -> None:
    """Add ids to flat pairs of a first id and a count."""
    for first, count in [(ids.start, len(ids))] if isinstance(ids, range) else [(number, 1) for number in ids]:
        if runs and runs[-2] + runs[-1] == first:
            runs[-1] += count
        else:
            runs += first, count


class PartFile:
    """Rows of one schema. Only the last row group is in memory."""

    def __init__(self, folder: str, writeback: Writeback) -> None:
        self._writeback = writeback
        self._path = os.path.join(folder, os.urandom(8).hex())
        self._archive = FileArchive(self._path)
        self._row_count = 0
        self._schema: Any = None
        self._writer: Any = None
        self._runs: list[int] = []
        self._counts: list[int] = []
        self._group: list[pa.Table] = []
        self._group_rows = self._group_bytes = self._file_bytes = 0

    def accepts(self, rows: Rows) -> bool:
        is_full = self._file_bytes + self._archive.size >= _PART_BYTES or self._archive.count >= _PART_FILES
        has_room = not is_full and len(self._counts) + len(rows.ids) <= _PART_RECORDS
        return has_room and (self._schema is None or not rows.table.num_rows or rows.table.schema == self._schema)

    def append(self, rows: Rows) -> None:
        if rows.files:
            self._archive.append(self._row_count, rows.files)
        self._row_count += rows.table.num_rows
        append_runs(self._runs, rows.ids)
        self._counts += rows.counts or [1] * len(rows.ids)
        if rows.table.num_rows:
            self._schema = rows.table.schema
            self._group.append(rows.table)
            self._group_bytes += measure_memory(rows.table)
            self._group_rows += rows.table.num_rows
        may_be_small = self._group_rows >= _MIN_GROUP_ROWS and not isinstance(self._writer, TensorWriter)
        if self._group_bytes >= (_MIN_GROUP_BYTES if may_be_small else _MAX_GROUP_BYTES):
            self._write_group()

    def close(self) -> dict[str, Any]:
        """Return the member "part" of a line to the worker."""
        part: dict[str, Any] = {"records": self._runs}
        if self._counts.count(1) < len(self._counts):
            part["rows"] = self._counts
        if self._group:
            self._write_group()
        if self._writer:
            self._writer.close()
            part["path"] = self._path
        return part

    def _write_group(self) -> None:
        group = pa.concat_tables(self._group)
        if not self._writer:
            self._writer = _open_writer(self._path, group)
        self._writer.write_table(group)
        self._group, self._group_rows, self._group_bytes = [], 0, 0
        self._writeback.advise_kernel(self._path, self._file_bytes)
        self._file_bytes = os.path.getsize(self._path)


def _open_writer(path: str, first_group: pa.Table) -> TensorWriter | pq.ParquetWriter:
    schema = first_group.schema
    leaves = dict(leaf for field in schema for leaf in _list_leaves(field.name, field.type))
    options = _choose_encodings(leaves, {name for name in schema.names if _seems_unique(first_group[name])})
    if has_mostly_tensors(schema, len(leaves)):
        return TensorWriter(path, first_group[:1], options)
    return pq.ParquetWriter(path, schema, **options)


def _seems_unique(column: pa.ChunkedArray) -> bool:
    """Report whether the first integers or texts of a column all differ, as ids, paths and captions do."""
    if column.type not in _KEY_TYPES:
        return False
    try:
        return len(set(column[:_SAMPLE_ROWS].to_pylist())) == _SAMPLE_ROWS
    except UnicodeDecodeError:  # a kept column is written as the source has it
        return False


def _choose_encodings(leaves: dict[str, pa.DataType], unique: set[str]) -> dict[str, Any]:
    """Return only encodings that all common readers take.

    Floats rarely repeat. Snappy gives up on them quickly, while zstd would double the time of writing to save a twelfth.
    Nobody filters by the least value in a list. A dictionary only adds time and bytes to the columns that are `unique`.
    """
    may_repeat = [path for path, kind in leaves.items() if not pa.types.is_floating(kind) and kind != pa.binary()]
    return {
        "compression": {path: "snappy" if pa.types.is_floating(kind) else "zstd" for path, kind in leaves.items()},
        "write_batch_size": 1 << 16,
        "use_dictionary": [path for path in may_repeat if path not in unique],
        "write_statistics": [path for path, kind in leaves.items() if ".list.element" not in path and kind != pa.binary()],
    }


def _list_leaves(path: str, kind: pa.DataType) -> Iterator[tuple[str, pa.DataType]]:
    """Yield the paths and types of the columns that Parquet makes of a field."""
    if isinstance(kind, pa.BaseExtensionType):
        yield from _list_leaves(path, kind.storage_type)
    elif pa.types.is_map(kind):
        yield from _list_leaves(f"{path}.key_value.key", kind.key_type)
        yield from _list_leaves(f"{path}.key_value.value", kind.item_type)
    elif is_list(kind) or isinstance(kind, pa.ListViewType | pa.LargeListViewType):
        yield from _list_leaves(f"{path}.list.element", kind.value_type)
    elif pa.types.is_struct(kind):
        for member in kind:
            yield from _list_leaves(f"{path}.{member.name}", member.type)
    else:
        yield path, kind
