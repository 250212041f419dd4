# SPDX-License-Identifier: Apache-2.0
"""Gives a table of records the files that its cells name.

The function sees a path in place of each such cell, and the content in a further column. The cell itself waits in a hidden
column, so that it stays with its record however a batch is divided.
"""

from __future__ import annotations

from collections.abc import Container, Sequence

import pyarrow as pa

from .._exit import UnusableResult
from .._file_columns import BYTES_SUFFIX
from .buffers import list_to_array
from .record_file import read_record_file

# The member of a record in which the worker sends the paths.
PATHS_KEY = "__files__"
_HIDDEN_PREFIX = "\0"

Paths = dict[str, str | None]  # of one record, by column


def add_files(table: pa.Table, paths: Sequence[Paths], wanted: Container[str] | None) -> tuple[pa.Table, dict[int, str]]:
    """Return the records whose files can be read, and the errors of the others by position. `wanted` limits the contents."""
    errors: dict[int, str] = {}
    for name in paths[0] if paths else ():
        column = [of_record[name] for of_record in paths]
        content_name = name + BYTES_SUFFIX
        if name not in table.column_names:  # no record of this batch has that key
            table = table.append_column(name, pa.nulls(len(paths)))
        table = table.append_column(_HIDDEN_PREFIX + name, table[name])
        table = table.set_column(table.column_names.index(name), name, list_to_array(column, pa.string()))
        if wanted is not None and content_name not in wanted:
            continue
        if content_name in table.column_names:
            raise UnusableResult(f"the source has a column {content_name!r}, which the files of {name!r} need: rename it")
        table = table.append_column(content_name, list_to_array(_read_contents(name, column, errors), pa.binary()))
    if errors:
        table = table.filter(list_to_array([position not in errors for position in range(len(paths))]))
    return table, errors


def _read_contents(name: str, paths: list[str | None], errors: dict[int, str]) -> list[bytes | None]:
    contents: list[bytes | None] = [None] * len(paths)
    for position, path in enumerate(paths):
        if path is None:
            continue
        try:
            contents[position] = read_record_file(path)
        except OSError as error:
            errors[position] = f'column "{name}": {path} cannot be read: {error.strerror}'
    return contents


def find_written_cells(table: pa.Table) -> dict[str, pa.ChunkedArray]:
    """Return the columns that name files, as the source has them."""
    return {name.removeprefix(_HIDDEN_PREFIX): table[name] for name in _list_hidden(table)}


def restore_cells(table: pa.Table) -> pa.Table:
    """Return records with their cells in place of the paths."""
    for name, cells in find_written_cells(table).items():
        table = table.set_column(table.column_names.index(name), name, cells)
    return drop_hidden(table)


def is_hidden(name: str) -> bool:
    return name.startswith(_HIDDEN_PREFIX)


def is_content(name: str, names: Container[str]) -> bool:
    """Report whether a column among `names` has the contents of files."""
    return name.endswith(BYTES_SUFFIX) and _HIDDEN_PREFIX + name.removesuffix(BYTES_SUFFIX) in names


def drop_hidden(table: pa.Table) -> pa.Table:
    hidden = _list_hidden(table)
    return table.drop_columns(hidden) if hidden else table


def _list_hidden(table: pa.Table) -> list[str]:
    return list(filter(is_hidden, table.schema.names))  # column_names would make an object for each field
