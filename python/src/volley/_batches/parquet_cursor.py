# SPDX-License-Identifier: Apache-2.0
"""Reads ranges of rows from a Parquet file, without holding a row group in memory."""

from __future__ import annotations

import bisect
import itertools
from collections.abc import Iterator
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from .source_file import SourceFile
from .stored_index import find_range_index

# What is decoded at a time. Sizes are those of the last chunk, since a dictionary hides them in the footer.
_CHUNK_BYTES, _FIRST_CHUNK_ROWS, _MAX_CHUNK_ROWS = 4 << 20, 16, 8192
_BUFFER_BYTES = 256 << 10  # for each column


class ParquetCursor:
    """Reading on costs only the rows up to those wanted. Going back begins their row group again."""

    def __init__(self, source: SourceFile, columns: list[str], *, reads_ahead: bool = False) -> None:
        self._source = source
        # In nanoseconds, Spark's timestamps would wrap around after the year 2262.
        self._file = pq.ParquetFile(source, buffer_size=_BUFFER_BYTES, pre_buffer=False, coerce_int96_timestamp_unit="us")
        stored, footer, wanted = self._file.schema_arrow, self._file.metadata, set(columns)
        names = {name: name.strip() or f"_{place}" for place, name in enumerate(stored.names, 1)}  # as volley names them
        self._leaves = [leaf for leaf, path in enumerate(self._file.reader.column_paths) if names[path[0]] in wanted]
        self._index = find_range_index(stored, wanted - set(names.values()), lambda: footer.num_rows)
        fields = [field.with_name(names[field.name]).with_nullable(True) for field in stored if names[field.name] in wanted]
        self.schema = pa.schema(fields + [pa.field(name, pa.int64()) for name in self._index])
        groups = [footer.row_group(group) for group in range(footer.num_row_groups)]
        self._group_starts = [0, *itertools.accumulate(group.num_rows for group in groups)]
        if reads_ahead:
            source.plan_reads([_locate_chunk(group.column(leaf)) for leaf in self._leaves] for group in groups)
        self._chunks: Iterator[pa.RecordBatch] = iter(())
        self._chunk: list[pa.Array] = []
        self._start = self._end = self._group_end = 0  # rows of the file: those of the chunk, and the end of its group
        self._chunk_rows = _FIRST_CHUNK_ROWS

    def read_rows(self, row: int, count: int) -> Iterator[tuple[int, dict[str, pa.Array]]]:
        """Yield the rows in parts: their number, and their columns."""
        end = row + count
        while row < end:
            if self._leaves:
                self._move_to(row)
            length = min(end, self._end) - row if self._leaves else count
            arrays = [array.slice(row - self._start, length) for array in self._chunk]
            arrays += [pa.array(numbers[row : row + length], pa.int64()) for numbers in self._index.values()]
            yield length, dict(zip(self.schema.names, arrays, strict=True))
            row += length

    def take_rows(self, rows: list[int]) -> Iterator[tuple[int, dict[str, pa.Array]]]:
        """Like read_rows, for ascending rows with gaps."""
        done = 0
        while done < len(rows):
            first = rows[done]
            length, arrays = next(self.read_rows(first, min(rows[-1] + 1 - first, _MAX_CHUNK_ROWS)))
            positions = pa.array([row - first for row in rows[done : bisect.bisect_left(rows, first + length)]], pa.int64())
            yield len(positions), {name: _take_values(array, positions) for name, array in arrays.items()}
            done += len(positions)

    def close(self) -> None:
        self._source.close()

    def _move_to(self, row: int) -> None:
        reader = self._file.reader
        if not self._start <= row < self._group_end:
            group = bisect.bisect_right(self._group_starts, row) - 1
            self._end, self._group_end = self._group_starts[group : group + 2]
            self._chunks = reader.iter_batches(self._chunk_rows, [group], column_indices=self._leaves, use_threads=False)
        while self._end <= row:
            chunk = next(self._chunks)
            self._chunk, self._start, self._end = chunk.columns, self._end, self._end + chunk.num_rows
            size = sum((array.indices if pa.types.is_dictionary(array.type) else array).get_total_buffer_size() for array in self._chunk)
            self._chunk_rows = max(1, min(_CHUNK_BYTES * chunk.num_rows // (size + 1), 8 * self._chunk_rows, _MAX_CHUNK_ROWS))
            reader.set_batch_size(self._chunk_rows)


def _take_values(array: pa.Array, positions: pa.Array) -> pa.Array:
    try:
        return array.take(positions)
    except pa.ArrowNotImplementedError:  # string_view
        return pa.concat_arrays([array.slice(position, 1) for position in positions.to_pylist()])


def _locate_chunk(column: Any) -> tuple[int, int]:
    start = min(column.data_page_offset, column.dictionary_page_offset or column.data_page_offset)
    return start, start + column.total_compressed_size
