# SPDX-License-Identifier: Apache-2.0
"""Turns what the worker hands out, records or references to them, into tables that all have one schema."""

from __future__ import annotations

import contextlib
import functools
import json
import os
from collections.abc import Container, Iterable, Iterator
from typing import Any

import numpy as np
import pyarrow as pa

from .._errors import VolleyError
from .buffers import bytes_to_array, list_to_array, vector_to_array
from .cell_files import PATHS_KEY, add_files, is_content, is_hidden
from .json_columns import ValueType, cells_to_column, to_arrow_type, to_column
from .parquet_cursor import ParquetCursor
from .record_file import read_record_file
from .small_files import read_small_files
from .source_file import DataClient, SourceError, SourceFile

Piece = dict[str, Any]  # successive records of one file or, with "rows", those of its rows


class BatchReader:
    """It connects at its first use. One thread at a time may read."""

    def __init__(self, wanted: Container[str] | None = None) -> None:
        """Of the columns with the contents of files that cells name, it reads only those that are `wanted`; None: all."""
        self._wanted = wanted
        self._client = DataClient()
        self._cursors: dict[int, ParquetCursor] = {}  # by file; at most one
        self._last_kept: tuple[pa.Schema, list[str]] = pa.schema([]), []

    def read(self, reply: dict[str, Any]) -> tuple[pa.Table, dict[int, str]]:
        """Return the records that can be read, and the errors of the others by their position in the batch."""
        records = reply.get("records")
        if not records or not isinstance(records[0].get(PATHS_KEY), dict):
            return self._read_fields(reply)
        paths = [record.pop(PATHS_KEY) for record in records]
        table, errors = self._read_fields(reply)
        positions = [position for position in range(len(paths)) if position not in errors]
        table, unreadable = add_files(table, [paths[position] for position in positions], self._wanted)
        for record, of_record in zip(records, paths, strict=True):  # volley.items hands these on
            record.update({name: path for name, path in of_record.items() if path})
        return table, errors | {positions[position]: error for position, error in unreadable.items()}

    def _read_fields(self, reply: dict[str, Any]) -> tuple[pa.Table, dict[int, str]]:
        table, errors = self._read_columns(reply)
        name = self._source.get("indexColumn")
        if name:
            table = table.append_column(name, vector_to_array(np.delete(_list_positions(reply, name), list(errors))))
        return table, errors

    def is_ambiguous(self) -> bool:
        """Whether the submit has warned that the kept columns do not tell the records apart."""
        return bool(self._source.get("isAmbiguous"))

    def _read_columns(self, reply: dict[str, Any]) -> tuple[pa.Table, dict[int, str]]:
        if "pieces" in reply and self._source["records"] == "files":
            return read_small_files(self._client, reply["pieces"], self._source["columns"])
        if "pieces" in reply:
            return self._read_pieces(reply["pieces"])
        if self._source["records"] == "files":
            return self._read_files(reply["records"])
        records, kind, columns = reply["records"], self._source["records"], {}
        for name in self._source["columns"] or dict.fromkeys(name for record in records for name in record):
            values = [record.get(name) for record in records]
            columns[name] = (
                cells_to_column(values, self._types.get(name, {})) if kind == "cells" else to_column(values, self._types.get(name))
            )
        return pa.table(columns), {}

    def default_keep(self, schema: pa.Schema) -> list[str]:
        """Return the columns that say which record a result is for: no content of files, and no path on a node."""
        last_schema, kept = self._last_kept
        if schema != last_schema:
            kept = self._choose_kept(schema)
            self._last_kept = schema, kept
        return kept

    def _choose_kept(self, schema: pa.Schema) -> list[str]:
        if self._source["records"] == "files":
            return [name for name in schema.names if name not in ("path", "bytes")]
        if self._source["records"] == "samples":
            return [name for name in schema.names if name in self._types or name == self._source.get("indexColumn")]
        names = schema.names
        own = [field for field in schema if not is_hidden(field.name) and not is_content(field.name, names)]
        return [field.name for field in own if field.name not in self._source.get("media", ()) and not is_encoded_media(field.type)]

    @functools.cached_property
    def _source(self) -> Any:
        return json.loads(self._client.read(schema=True))

    @functools.cached_property
    def _types(self) -> dict[str, ValueType]:
        """Those of the columns whose type no file states."""
        types = {field.get("name", ""): field for field in self._source["types"].get("fields", ())}
        return types | {name: {"kind": "text"} for name in ("__key__", "__url__") if self._source["records"] == "samples"}

    @functools.cached_property
    def _schema(self) -> pa.Schema:
        """That of all pieces."""
        names, stored = self._source["columns"], pa.schema([])
        for example in self._source.get("examples", ()):
            with contextlib.closing(ParquetCursor(SourceFile(self._client, example["file"], example["size"]), names)) as cursor:
                try:
                    stored = _unify_schemas(stored, cursor.schema)
                except pa.ArrowException as error:
                    raise VolleyError(f"the columns of {example['name']} do not fit those of the files before it: {error}") from None
        fields = {name: pa.field(name, to_arrow_type(described)) for name, described in self._types.items()}
        fields |= {field.name: field for field in stored}
        return pa.schema([fields[name] if name in fields else pa.field(name, pa.binary()) for name in names])

    @functools.cached_property
    def _column_types(self) -> list[tuple[str, pa.DataType]]:
        return [(field.name, field.type) for field in self._schema]

    def _read_files(self, records: list[dict[str, str]]) -> tuple[pa.Table, dict[int, str]]:
        names, errors = self._source["columns"], {}
        contents = []
        for position, record in enumerate(records if "bytes" in names else ()):
            try:
                contents.append(read_record_file(record["path"]))
            except OSError as error:
                errors[position] = f"cannot be read: {error.strerror}"
        good = [record for position, record in enumerate(records) if position not in errors]
        if prefix := self._source.get("namePrefix"):
            good = [record | {"file": os.path.join(prefix, record["file"])} for record in good]
        columns = {name: to_column([record[name] for record in good], {"kind": "text"}) for name in names if name != "bytes"}
        return pa.table(columns | ({"bytes": list_to_array(contents, pa.binary())} if "bytes" in names else {})), errors

    def _read_pieces(self, pieces: list[Piece]) -> tuple[pa.Table, dict[int, str]]:
        read_piece = self._read_samples if self._source["records"] == "samples" else self._read_rows
        for piece in pieces:
            self._add_members(piece.get("columns", ()))
        schema, parts, position = self._schema, [], 0
        errors: dict[int, str] = {}
        for piece in pieces if self._source["records"] == "samples" else _join_pieces(pieces):
            try:
                parts += [self._conform_part(count, arrays, piece["partitions"]) for count, arrays in read_piece(piece)]
            except ConnectionError:
                raise
            except (SourceError, pa.ArrowException, OSError) as error:
                self._close_cursor()
                errors |= dict.fromkeys(range(position, position + piece["count"]), f"{piece['name']} cannot be read: {error}")
            position += piece["count"]
        return pa.Table.from_batches(parts, schema), errors

    def _add_members(self, names: Iterable[str]) -> None:
        """A shard that only its task has read may have members that the submit has not seen."""
        for name in names:
            if name not in self._schema.names:
                self._schema = self._schema.append(pa.field(name, pa.binary()))
                self._column_types = [(field.name, field.type) for field in self._schema]

    def _conform_part(self, count: int, arrays: dict[str, pa.Array], partitions: dict[str, Any]) -> pa.RecordBatch:
        columns = []
        for name, kind in self._column_types:
            column = arrays.get(name)
            if column is None:
                column = pa.repeat(partitions[name], count) if name in partitions else pa.nulls(count)
            if column.type != kind:
                column = pa.nulls(count, kind) if pa.types.is_null(column.type) else column.cast(kind)
            columns.append(column)
        return pa.RecordBatch.from_arrays(columns, schema=self._schema)

    def _read_rows(self, piece: Piece) -> Iterator[tuple[int, dict[str, pa.Array]]]:
        file, remote_files = piece["file"], self._source.get("remoteFiles", 0)
        if file not in self._cursors:
            self._close_cursor()
            source = SourceFile(self._client, file, piece["size"], self._client.read_tail(file, remote_files) if remote_files else b"")
            self._cursors[file] = ParquetCursor(source, self._source["columns"], reads_ahead=remote_files > 0)
        if "rows" in piece:
            return self._cursors[file].take_rows(piece["rows"])
        return self._cursors[file].read_rows(piece["row"], piece["count"])

    def _close_cursor(self) -> None:
        if self._cursors:
            self._cursors.popitem()[1].close()

    def _read_samples(self, piece: Piece) -> Iterator[tuple[int, dict[str, pa.Array]]]:
        fields, done = [field for field in self._schema if field.name not in piece["partitions"]], 0
        while done < piece["count"]:
            samples = _split_samples(self._client.read(record=piece["record"] + done, count=piece["count"] - done))
            yield len(samples), {field.name: _gather_member(samples, field) for field in fields}
            done += len(samples)


def _gather_member(samples: list[dict[str, Any]], field: pa.Field) -> pa.Array:
    values = [sample.get(field.name) for sample in samples]
    return bytes_to_array(values, field.type) if field.type == pa.binary() else list_to_array(values, field.type)


def _list_positions(reply: dict[str, Any], index_column: str) -> np.ndarray:
    """Return the position in the source of each record of a batch."""
    if "pieces" in reply:
        return np.concatenate([np.arange(piece["count"], dtype="int64") + piece["record"] for piece in reply["pieces"]])
    return np.array([record[index_column] for record in reply["records"]], "int64")


def _join_pieces(pieces: list[Piece]) -> list[Piece]:
    """A second run may have a piece for each record, and a piece costs as much as hundreds of rows."""
    joined: list[Piece] = []
    end = 0
    for piece in pieces:
        last, row = joined[-1] if joined else None, piece["row"]
        if last and last["file"] == piece["file"] and end < row:
            if "rows" not in last:
                last["rows"] = list(range(last["row"], end))
            last["rows"] += range(row, row + piece["count"])
            last["count"] += piece["count"]
        else:
            joined.append(dict(piece))
        end = row + piece["count"]
    return joined


def _split_samples(data: bytes) -> list[dict[str, Any]]:
    """Each sample is a line of JSON with the sizes of its members, and then their bytes."""
    samples, at, view = [], 0, memoryview(data)
    while at < len(data):
        end = data.index(b"\n", at)
        sample, at = json.loads(data[at:end]), end + 1
        for name, size in sample.items():
            if isinstance(size, int):
                sample[name], at = view[at : at + size], at + size
        samples.append(sample)
    return samples


def _unify_schemas(*schemas: pa.Schema) -> pa.Schema:
    """Categories become their values: each file, and each row group, may have others."""
    plain = [
        [field.with_type(field.type.value_type) if pa.types.is_dictionary(field.type) else field for field in schema] for schema in schemas
    ]
    return pa.unify_schemas([pa.schema(fields) for fields in plain], promote_options="permissive")


def is_encoded_media(column: pa.DataType) -> bool:
    """Whether a column has images, sounds or videos as Hugging Face stores them."""
    fields = [column.field(n) for n in range(column.num_fields)]
    return {field.name for field in fields} == {"bytes", "path"} or any(is_encoded_media(field.type) for field in fields)
