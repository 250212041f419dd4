# SPDX-License-Identifier: Apache-2.0
"""Notices when returned columns replace the kept ones by which rows could be joined to their records."""

from __future__ import annotations

from collections.abc import Sequence

import pyarrow as pa

from .cell_files import restore_cells
from .reader import BatchReader
from .rows import Rows, is_same_value

# How much of its first records a process compares.
_MAX_RECORDS = 4096
_MAX_BYTES = 4 << 20


class KeyWatch:
    """The submit checks the kept columns, but only a result shows which of them it replaces."""

    def __init__(self, reader: BatchReader, index_option: str) -> None:
        self._reader = reader
        self._index_option = index_option
        self._is_done = False
        self._batches: list[pa.Table] = []
        self._records = 0
        self._bytes = 0
        self._replaced: list[str] = []
        self._first_with: dict[str, str] = {}
        """The replaced values of the first record with each combination of the other values."""

    def check_rows(self, source: pa.Table, keep: Sequence[str], rows: Rows) -> Rows:
        """Return the rows of some records, with a warning if those and earlier ones cannot be told apart."""
        if self._is_done or self._reader.is_ambiguous():
            return rows
        try:
            are_apart = self._compare_records(restore_cells(source), keep, rows)
        except (ValueError, OverflowError, pa.ArrowException):  # Python has no such value, and no record may fail for that
            self._is_done = True
            return rows
        self._is_done = not are_apart or self._records >= _MAX_RECORDS or self._bytes >= _MAX_BYTES
        if self._is_done:
            self._batches = []
            self._first_with = {}
        if are_apart:
            return rows
        names = ", ".join(name for name in keep if name in self._replaced)
        return rows._replace(
            warning=f"the rows cannot be joined to their records, since the result replaces the kept column {names}; "
            f"return it under another name, or add {self._index_option} for the position of each record"
        )

    def _compare_records(self, source: pa.Table, keep: Sequence[str], rows: Rows) -> bool:
        """Add records, and return whether the columns that are left still tell all apart."""
        shared = source.select([name for name in source.column_names if name in rows.table.column_names])
        self._records += shared.num_rows
        self._bytes += shared.nbytes
        self._batches.append(shared)
        intact = [name for name in shared.column_names if name in keep and name not in self._replaced]
        changed = [name for name in intact if _is_replaced(shared[name], rows.table[name], rows.counts)]
        if changed:
            self._replaced += changed
            self._first_with = {}
        if not self._replaced:
            return True
        return all(map(self._are_apart, self._batches if changed else [shared]))

    def _are_apart(self, batch: pa.Table) -> bool:
        for record in batch[:_MAX_RECORDS].to_pylist():
            replaced = repr([record.pop(name) for name in self._replaced])
            first = self._first_with.setdefault(repr(record), replaced)
            if first != replaced:
                return False
        return True


def _is_replaced(before: pa.ChunkedArray, after: pa.ChunkedArray, counts: list[int] | None) -> bool:
    """Compare values, since a function may return a column of its batch with another type."""
    if counts is None and before.equals(after):
        return False
    values = before[:_MAX_RECORDS].to_pylist()
    if counts is not None:
        values = [value for value, count in zip(values, counts, strict=False) for _ in range(count)]
    pairs = zip(values, after[:_MAX_RECORDS].to_pylist(), strict=False)
    return not all(old == new or is_same_value(old, new) for old, new in pairs)
