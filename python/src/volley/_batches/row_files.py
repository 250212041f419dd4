# SPDX-License-Identifier: Apache-2.0
"""Takes the contents of files out of rows, and leaves their paths there. The worker stores the files with their part."""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Sequence
from typing import Any

import pyarrow as pa

from .._exit import UnusableResult
from .buffers import list_to_array
from .cell_files import find_written_cells, restore_cells
from .columns import is_list
from .file_patterns import FilePattern
from .rows import Records, RowFile, Rows

# In bytes: what file systems allow for a name, and S3 for a key.
_MAX_NAME = 255
_MAX_PATH = 1024
_SCHEME = re.compile(r"^[a-z0-9]+://")
_CONTENT_TYPES = (pa.binary(), pa.large_binary(), pa.string(), pa.large_string(), pa.null())
_ENDINGS = {
    ".jpg": rb"\xff\xd8\xff",
    ".png": rb"\x89PNG",
    ".gif": rb"GIF8[79]a",
    ".tif": rb"II\*\0|MM\0\*",
    ".webp": rb"RIFF....WEBP",
    ".wav": rb"RIFF....WAVE",
    ".flac": rb"fLaC",
    ".mp4": rb"....ftyp(?:isom|mp4)",
    ".npy": rb"\x93NUMPY",
    ".pdf": rb"%PDF-",
}
_SIGNATURES = re.compile(b"|".join(b"(%s)" % signature for signature in _ENDINGS.values()), re.DOTALL)


def move_to_files(records: Records, rows: Rows, patterns: Sequence[FilePattern]) -> Rows:
    """A ValueError is about one of the records."""
    if not patterns or not rows.table.num_rows:
        return rows
    table = rows.table
    fields = _RowFields(records, rows)
    files: list[RowFile] = []
    for pattern in patterns:
        contents = _read_contents(rows.table, pattern.column)
        paths = [None if content is None else _make_path(pattern, fields, row, content) for row, content in enumerate(contents)]
        files += [RowFile(row, path, contents[row] or b"") for row, path in enumerate(paths) if path]
        table = table.set_column(table.column_names.index(pattern.column), pattern.column, list_to_array(paths, pa.string()))
    _check_spares_source(records, files)
    return rows._replace(table=table, files=files)


def _read_contents(table: pa.Table, name: str) -> list[bytes | None]:
    if name not in table.column_names:
        raise UnusableResult(f"to_files names {name!r}, but the columns are {table.column_names}; return None for a record without a file")
    kind = table[name].type
    if kind not in _CONTENT_TYPES and not pa.types.is_fixed_size_binary(kind):
        advice = "; encode an array as an image, and give several files of a record to explode=" if is_list(kind) else ""
        raise UnusableResult(f"to_files names {name!r}, which is {kind}: want bytes or a text for each row{advice}")
    return [cell.encode() if isinstance(cell, str) else cell for cell in table[name].to_pylist()]


class _RowFields:
    """The values of placeholders: the columns of the rows, then those of their records, then {n} and {hash}."""

    def __init__(self, records: Records, rows: Rows) -> None:
        self._source = restore_cells(records.table)
        self._table = rows.table
        self._counts = rows.counts or [1] * len(rows.ids)
        self._columns: dict[str, list[Any] | None] = {}

    def get_value(self, name: str, row: int, content: bytes) -> Any:
        if name not in self._columns:
            self._columns[name] = self._read_column(name)
        column = self._columns[name]
        return _hash_content(content) if column is None else column[row]

    def _read_column(self, name: str) -> list[Any] | None:
        if name in self._table.column_names:
            return list(self._table[name].to_pylist())
        if name in self._source.column_names:
            return [value for value, count in zip(self._source[name].to_pylist(), self._counts, strict=True) for _ in range(count)]
        if name == "n":
            return [n for count in self._counts for n in range(count)]
        if name == "hash":
            return None
        known = list(dict.fromkeys([*self._source.column_names, *self._table.column_names]))
        raise UnusableResult(f"to_files has {{{name}}}, but there is no column {name!r}, only {known}, and {{n}} and {{hash}}")


def _hash_content(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:32]


def _name_after_content(content: bytes) -> str:
    digest = _hash_content(content)
    found = _SIGNATURES.match(content)
    ending = list(_ENDINGS)[found.lastindex - 1] if found and found.lastindex else ""
    return f"{digest[:2]}/{digest}{ending}"


def _make_path(pattern: FilePattern, fields: _RowFields, row: int, content: bytes) -> str:
    if not pattern.pieces:
        return f"{pattern.folder}/{_name_after_content(content)}"
    name = ""
    for text, field, format_spec in pattern.pieces:
        name += text
        if field is not None:
            name += _format_value(pattern.column, field, fields.get_value(field, row, content), format_spec)
    steps = ["__" if step == ".." else step for step in name.split("/") if step not in ("", ".")]
    if not steps or "\0" in name:
        raise ValueError(f"the file of {pattern.column!r} cannot have the name {name!r}")
    path = "/".join([pattern.folder, *steps])
    if max(len(step.encode()) for step in steps) > _MAX_NAME or len(path.encode()) > _MAX_PATH:
        raise ValueError(f"the file of {pattern.column!r} would have too long a name: {name[:100]!r}…")
    return path


def _format_value(column: str, field: str, value: object, format_spec: str) -> str:
    if value is None:
        raise ValueError(f"the file of {column!r} has no name, since {{{field}}} is null")
    if isinstance(value, bytes | list | dict):
        raise UnusableResult(f"to_files has {{{field}}}, which is {type(value).__name__}: want a text, a number or a date")
    try:
        return format(_SCHEME.sub("", value) if isinstance(value, str) else value, format_spec)
    except (TypeError, ValueError) as error:
        raise UnusableResult(f"to_files has {{{field}:{format_spec}}}, which does not fit {value!r}: {error}") from None


def _check_spares_source(records: Records, files: list[RowFile]) -> None:
    """The submit compares the folders with a glob, but not with a list of files or with the files that cells name."""
    columns = list(find_written_cells(records.table).values())
    if {"file", "bytes"} <= set(records.table.column_names):
        columns.append(records.table["file"])
    paths = {file.path for file in files}
    for column in columns:
        for path in paths.intersection(cell for cell in column.to_pylist() if isinstance(cell, str)):
            raise UnusableResult(f"to_files would replace {path}, the file of its own record: choose another folder")


class FileArchive:
    """The files of one part, in the form of package rowfiles in Go."""

    def __init__(self, part_path: str) -> None:
        self._path = part_path + ".files"
        self._hashes: dict[str, int] = {}
        self.count = 0
        self.size = 0
        """In bytes."""

    def append(self, first_row: int, files: Sequence[RowFile]) -> None:
        """The publisher of the table compares the paths of all parts, but only when the job has ended."""
        with open(self._path, "ab") as archive:
            for row, path, content in files:
                if self._hashes.setdefault(path, hash(content)) != hash(content):
                    advice = "put a column that tells them apart into to_files, such as {file}, or {n} for the rows of one record"
                    raise UnusableResult(f"two rows have different contents for {path}: {advice}")
                archive.write(json.dumps({"row": first_row + row, "path": path, "size": len(content)}).encode() + b"\n")
                archive.write(content)
            self.size = archive.tell()
        self.count += len(files)
