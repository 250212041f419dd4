# SPDX-License-Identifier: Apache-2.0
"""Writes a Parquet file that has mostly tensors.

pyarrow encodes the schema and all other columns, each row group as a file in memory. Their column chunks are copied from
there, and the tensors' pages are put between them. The result is an ordinary file.
"""

from __future__ import annotations

import io
import math
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from .tensor_pages import PLAIN, RLE, TensorEncoder, find_tensor_shape, view_floats
from .thrift import I32, I64, LIST, STRUCT, Struct, encode_struct, read_struct

_MAGIC = b"PAR1"
_BUFFER_BYTES = 32 << 10

# Fields of parquet.thrift: of FileMetaData, RowGroup, ColumnChunk and ColumnMetaData.
_FILE_ROWS = (3, I64)
_FILE_GROUPS = (4, LIST)

_GROUP_CHUNKS = (1, LIST)
_GROUP_UNCOMPRESSED_BYTES = (2, I64)
_GROUP_ROWS = (3, I64)
_GROUP_OFFSET = (5, I64)
_GROUP_COMPRESSED_BYTES = (6, I64)

_CHUNK_UNUSED_OFFSET = (2, I64)
_CHUNK_METADATA = (3, STRUCT)

_TYPE = (1, I32)
_ENCODINGS = (2, LIST)
_PATH = (3, LIST)
_CODEC = (4, I32)
_VALUES = (5, I64)
_UNCOMPRESSED_BYTES = (6, I64)
_COMPRESSED_BYTES = (7, I64)
_DATA_OFFSET = (9, I64)
_DICTIONARY_OFFSET = (11, I64)

# Copying a column costs about as much as so many floats in each row save.
_FLOATS_FOR_A_COLUMN = 16


def has_mostly_tensors(schema: pa.Schema, leaf_count: int) -> bool:
    """Report whether a TensorWriter is faster than pyarrow's. `leaf_count` is the number of columns in Parquet."""
    shapes = filter(None, map(find_tensor_shape, schema.types))
    return sum(map(math.prod, shapes)) >= leaf_count * _FLOATS_FOR_A_COLUMN


class TensorWriter:
    """Stands in for pyarrow's ParquetWriter with these `options`. Each table becomes one row group."""

    def __init__(self, path: str, first_row: pa.Table, options: dict[str, Any]) -> None:
        self._options = options
        example = self._encode_with_pyarrow(first_row)
        self._footer = _read_footer(example)
        self._leaves = _list_chunks(self._footer)
        self._encoders: dict[str, TensorEncoder] = {}
        stored = pq.read_metadata(example).schema
        for number, leaf in enumerate(self._leaves):
            field = first_row.field(_name_column(leaf))
            if find_tensor_shape(field.type):
                self._encoders[field.name] = TensorEncoder(field.type, stored.column(number).max_definition_level)
        self._groups: list[Struct] = []
        self._file = io.BufferedWriter(io.FileIO(path, "w"), _BUFFER_BYTES)
        self._size = 0
        self._append(_MAGIC)

    def write_table(self, table: pa.Table) -> None:
        tensors = {name: floats for name in self._encoders if (floats := view_floats(table[name]))}
        others = table.drop_columns(list(tensors))
        encoded = self._encode_with_pyarrow(others) if others.num_columns else None
        other_chunks = iter(_list_chunks(_read_footer(encoded)) if encoded else ())
        start = self._size
        chunks = []
        for leaf in self._leaves:
            floats = tensors.get(_name_column(leaf))
            chunks.append(self._write_tensors(leaf, floats, table.num_rows) if floats else self._copy_chunk(encoded, next(other_chunks)))
        group = {
            _GROUP_CHUNKS: (STRUCT, [{_CHUNK_UNUSED_OFFSET: 0, _CHUNK_METADATA: chunk} for chunk in chunks]),
            _GROUP_UNCOMPRESSED_BYTES: sum(chunk[_UNCOMPRESSED_BYTES] for chunk in chunks),
            _GROUP_ROWS: table.num_rows,
            _GROUP_OFFSET: start,
            _GROUP_COMPRESSED_BYTES: self._size - start,
        }
        self._groups.append(group)
        self._file.flush()  # the caller goes by the size of the file

    def close(self) -> None:
        rows = sum(group[_GROUP_ROWS] for group in self._groups)
        footer = encode_struct(self._footer | {_FILE_ROWS: rows, _FILE_GROUPS: (STRUCT, self._groups)})
        self._append(footer + len(footer).to_bytes(4, "little") + _MAGIC)
        self._file.close()

    def _encode_with_pyarrow(self, table: pa.Table) -> pa.Buffer:
        file = pa.BufferOutputStream()
        pq.write_table(table, file, row_group_size=table.num_rows, write_page_index=False, **self._options)
        return file.getvalue()

    def _copy_chunk(self, encoded: pa.Buffer, chunk: Struct) -> Struct:
        """Append a column chunk of another file, and return its metadata for the new place."""
        offsets = {field: chunk[field] for field in (_DICTIONARY_OFFSET, _DATA_OFFSET) if field in chunk}
        start = min(offsets.values())
        moved = {field: offset - start + self._size for field, offset in offsets.items()}
        self._append(encoded.slice(start, chunk[_COMPRESSED_BYTES]))
        return chunk | moved

    def _write_tensors(self, leaf: Struct, floats: list[memoryview], rows: int) -> Struct:
        """Append a column chunk, and return its metadata."""
        encoder = self._encoders[_name_column(leaf)]
        start = self._size
        uncompressed_bytes = 0
        codec = encoder.choose_codec(floats)
        for page in encoder.encode_pages(floats, codec):
            self._append(*page.pieces)
            uncompressed_bytes += page.uncompressed_bytes
        return {
            _TYPE: leaf[_TYPE],
            _ENCODINGS: (I32, [PLAIN, RLE]),
            _PATH: leaf[_PATH],
            _CODEC: codec,
            _VALUES: rows * encoder.row_values,
            _UNCOMPRESSED_BYTES: uncompressed_bytes,
            _COMPRESSED_BYTES: self._size - start,
            _DATA_OFFSET: start,
        }

    def _append(self, *pieces: bytes | memoryview) -> None:
        self._file.writelines(pieces)
        self._size += sum(map(len, pieces))


def _read_footer(file: pa.Buffer) -> Struct:
    end = len(file) - len(_MAGIC) - 4
    length = int.from_bytes(file[end : end + 4], "little")
    return read_struct(io.BytesIO(file[end - length : end]))


def _list_chunks(footer: Struct) -> list[Struct]:
    """Return the ColumnMetaData of a file's only row group."""
    _, (group,) = footer[_FILE_GROUPS]
    _, chunks = group[_GROUP_CHUNKS]
    return [chunk[_CHUNK_METADATA] for chunk in chunks]


def _name_column(chunk: Struct) -> str:
    """Return the table's column that a chunk belongs to."""
    _, path = chunk[_PATH]
    return str(path[0], "utf-8")
