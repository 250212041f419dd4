# SPDX-License-Identifier: Apache-2.0
"""Encodes the Parquet pages of a column of tensors: floats in lists of fixed size, such as embeddings.

Parquet gives each float a repetition level, which says what list begins with it, and a definition level, which says whether it
is null. pyarrow works out both for one float after the other, and that takes most of its time. But without nulls, all rows
have the same levels.
"""

from __future__ import annotations

import functools
import math
from collections.abc import Iterator
from typing import NamedTuple

import pyarrow as pa

from .thrift import I32, STRUCT, encode_struct, encode_varint

# Values of Parquet's enums.
PLAIN = 0
RLE = 3
_UNCOMPRESSED = 0
_SNAPPY = 1
_DATA_PAGE = 0

# A page has whole rows, and at least one.
_PAGE_BYTES = 1 << 20
# A column chunk is compressed if that shrinks a sample to this share. Padding and masks shrink, embeddings do not.
_MAX_COMPRESSED_SHARE = 0.95
_SAMPLE_BYTES = 32 << 10
# Shorter lists have too many runs of levels, which pyarrow packs into bits.
_MIN_LAST_AXIS = 16
# Keeps the sizes of a page within 32 bits.
_MAX_ROW_VALUES = 1 << 26


class Page(NamedTuple):
    """A page with its header."""

    pieces: list[bytes | memoryview]
    uncompressed_bytes: int


def find_tensor_shape(kind: pa.DataType) -> tuple[int, ...]:
    """Return the shape of a cell, or () for a type that is left to pyarrow."""
    shape = []
    while pa.types.is_fixed_size_list(kind):
        shape.append(kind.list_size)
        kind = kind.value_type
    if not shape or not pa.types.is_floating(kind):
        return ()
    has_usual_size = shape[-1] >= _MIN_LAST_AXIS and 0 < math.prod(shape) <= _MAX_ROW_VALUES
    return tuple(shape) if has_usual_size else ()


def view_floats(column: pa.ChunkedArray) -> list[memoryview] | None:
    """Return the bytes of the floats in each chunk, or None if a list or a float is null."""
    views = []
    for array in filter(len, column.chunks):
        while isinstance(array, pa.FixedSizeListArray) and not array.null_count:
            size = array.type.list_size
            array = array.values.slice(array.offset * size, len(array) * size)  # flatten() would import pyarrow.compute
        if array.null_count:
            return None
        width = array.type.byte_width
        views.append(memoryview(array.buffers()[1])[array.offset * width : (array.offset + len(array)) * width])
    return views


class TensorEncoder:
    """Makes data pages of version 1, with plain values, as pyarrow does."""

    def __init__(self, kind: pa.DataType, definition_level: int) -> None:
        shape = find_tensor_shape(kind)
        for _ in shape:
            kind = kind.value_type
        self.row_values = math.prod(shape)
        self._row_bytes = self.row_values * kind.byte_width
        self._row_repetitions = _encode_repetitions(shape)
        self._definition_level = definition_level

    def choose_codec(self, floats: list[memoryview]) -> int:
        """Judge by the beginning and the end of the chunk, where the padding of a large tensor is."""
        samples = [floats[0][:_SAMPLE_BYTES], floats[-1][-_SAMPLE_BYTES:]]
        shrinks = any(len(pa.compress(sample, "snappy")) <= len(sample) * _MAX_COMPRESSED_SHARE for sample in samples)
        return _SNAPPY if shrinks else _UNCOMPRESSED

    def encode_pages(self, floats: list[memoryview], codec: int) -> Iterator[Page]:
        """Take the result of `view_floats`. Small batches share a page, and large ones are cut."""
        page_bytes = max(_PAGE_BYTES // self._row_bytes, 1) * self._row_bytes
        pieces: list[memoryview] = []
        room = page_bytes
        for rest in floats:
            while len(rest) >= room:
                yield self._encode_page([*pieces, rest[:room]], codec)
                rest = rest[room:]
                pieces = []
                room = page_bytes
            pieces.append(rest)
            room -= len(rest)
        if room < page_bytes:
            yield self._encode_page(pieces, codec)

    def _encode_page(self, pieces: list[memoryview], codec: int) -> Page:
        rows = sum(map(len, pieces)) // self._row_bytes
        values = rows * self.row_values
        repetitions = _prefix_length(self._row_repetitions * rows)
        definitions = _prefix_length(_encode_run(self._definition_level, values))
        content: list[bytes | memoryview] = [repetitions, definitions, *pieces]
        size = sum(map(len, content))
        if codec == _SNAPPY:
            content = [pa.compress(b"".join(content), "snappy", asbytes=True)]  # a view of its Buffer would be too long
        header = _encode_header(values, size, sum(map(len, content)))
        return Page([header, *content], len(header) + size)


@functools.lru_cache(8)  # full pages that are not compressed all have the same
def _encode_header(values: int, uncompressed_bytes: int, compressed_bytes: int) -> bytes:
    """Return a PageHeader. The encodings are those of the values, and of both kinds of levels."""
    data_page = {(1, I32): values, (2, I32): PLAIN, (3, I32): RLE, (4, I32): RLE}
    return encode_struct({(1, I32): _DATA_PAGE, (2, I32): uncompressed_bytes, (3, I32): compressed_bytes, (5, STRUCT): data_page})


def _encode_repetitions(shape: tuple[int, ...]) -> bytes:
    """Return the levels of one row: 0 for its first float, and for each other the axis, from 1, that has moved on."""
    after_first = _encode_run(len(shape), shape[-1] - 1)
    for axis in range(len(shape) - 1, 0, -1):
        after_first += (_encode_run(axis, 1) + after_first) * (shape[axis - 1] - 1)
    return _encode_run(0, 1) + after_first


def _encode_run(level: int, count: int) -> bytes:
    return encode_varint(count << 1) + bytes([level])


def _prefix_length(levels: bytes) -> bytes:
    return len(levels).to_bytes(4, "little") + levels
