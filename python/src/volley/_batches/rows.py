# SPDX-License-Identifier: Apache-2.0
"""Makes the rows of a table from a batch of records and what a function has returned for it."""

from __future__ import annotations

import collections
import itertools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa

from .._exit import UnusableResult
from .cell_files import drop_hidden, find_written_cells, is_content
from .columns import copy_column, is_list, to_arrow, to_numpy, to_pandas

_ADVICE_ON_ORDER = "return a row for each record, in the order of the batch"
# Columns that no model predicts, and how many different values of any other do not change places by chance.
_KEY_COLUMNS, _MIN_MOVED_VALUES = ("id", "file", "__key__"), 6


class Records(NamedTuple):
    """Records, and the ids by which the worker knows them."""

    ids: Sequence[int]
    table: pa.Table

    def halve(self) -> list[Records]:
        return self.split(2)

    def split(self, count: int) -> list[Records]:
        """Return so many groups, whose sizes differ by at most one."""
        bounds = [len(self.ids) * n // count for n in range(count + 1)]
        return [Records(self.ids[start:end], self.table[start:end]) for start, end in itertools.pairwise(bounds)]

    def take(self, positions: list[int]) -> Records:
        if len(positions) == len(self.ids):
            return self
        return Records([self.ids[position] for position in positions], self.table.take(pa.array(positions, pa.int64())))


class RowFile(NamedTuple):
    """A file that belongs to one of some rows, which count from 0."""

    row: int
    path: str
    content: bytes


class Rows(NamedTuple):
    """The rows of the records with `ids`. `counts` says how many each has; None: one."""

    ids: Sequence[int]
    table: pa.Table
    counts: list[int] | None = None
    warning: str = ""
    files: Sequence[RowFile] = ()


def to_batch(table: pa.Table, format: str) -> Any:
    """Return records as a function gets them. Changes to the batch do not reach the table."""
    table = drop_hidden(table)
    if format == "numpy":
        return {name: to_numpy(column) for name, column in zip(table.schema.names, table.columns, strict=True)}
    return to_pandas(table) if format == "pandas" else table


def to_rows(records: Records, result: Any, keep: Sequence[str], format: str = "numpy", explode: bool | Sequence[str] = False) -> Rows:
    """Join a result to the kept columns. The rows share no memory with either."""
    source = drop_hidden(records.table)
    given = dict(zip(source.schema.names, source.columns, strict=True))
    count = len(records.ids)
    new, passed_on = {}, {}
    for name, values in _to_columns(result, count).items():
        if not isinstance(name, str):
            raise UnusableResult(f"the result has a column {name!r}: want names that are texts")
        values = _align_by_index(name, values, count, format)
        if name in given and _is_passed_on(values, source.select([name]), format):
            passed_on[name] = copy_column(given[name])  # with its own type, which NumPy may lack
        else:
            new[name] = _to_checked_column(name, values, count)
    if not given.keys().isdisjoint(new):
        _check_order(source, new, passed_on)
    columns = {name: copy_column(given[name]) for name in keep}
    columns |= {name: column for name, column in passed_on.items() if not is_content(name, records.table.column_names)}
    columns |= {name: copy_column(cells) for name, cells in find_written_cells(records.table).items() if name in columns}
    columns |= new
    if not columns:
        raise UnusableResult("the result has no columns, and none is kept")
    if not explode:
        return Rows(records.ids, pa.table(columns))
    return Rows(records.ids, *_explode_columns(columns, list(new or passed_on) if explode is True else explode))


def _to_columns(result: Any, count: int) -> Mapping[Any, Any]:
    if isinstance(result, Mapping):
        return result
    if hasattr(result, "columns"):
        names = list(result.column_names if isinstance(result, pa.Table | pa.RecordBatch) else result.columns)
        if len(set(names)) < len(names):
            raise UnusableResult(f"the result has two columns of one name: {names}")
        return {name: result[name] for name in names}
    if isinstance(result, list | tuple) and all(isinstance(row, Mapping) for row in result):
        _check_length("the result", len(result), count)
        return {name: [row.get(name) for row in result] for name in dict.fromkeys(name for row in result for name in row)}
    found = "None" if result is None else f"of the type {type(result).__name__}"
    raise UnusableResult(f'the result is {found}: want columns, as in {{"label": values}}, a table, or a list with a dict for each record')


def _check_length(what: str, length: int, count: int) -> None:
    if length != count:
        advice = f"{_ADVICE_ON_ORDER}, or lists with explode=" + ("; squeeze() drops the axis of such a batch" if count == 1 else "")
        raise UnusableResult(f"{what} has {length} rows for a batch of {count} records: {advice}")


def _to_checked_column(name: str, values: Any, count: int) -> pa.Array:
    if isinstance(values, Iterator):  # the user's code, whose exceptions are those of a record
        values = list(values)
    if count == 1 and (isinstance(values, int | float) or getattr(values, "ndim", None) == 0):  # after squeeze()
        values = [values]
    try:
        column = to_arrow(values)
    except (TypeError, OverflowError, pa.ArrowInvalid, pa.ArrowNotImplementedError) as error:
        raise UnusableResult(f"the column {name!r} of the result cannot be stored: {error}") from None
    _check_length(f"the column {name!r}", len(column), count)
    return column


def _align_by_index(name: str, values: Any, count: int, format: str) -> Any:
    """Return a pandas Series in the order of the batch, and anything else as it is."""
    if not hasattr(values, "sort_index"):
        return values
    _check_length(f"the column {name!r}", len(values), count)
    labels = values.index.tolist()
    if values.index.name is None and labels == list(range(count)):
        return values
    if values.index.name is None and format == "pandas" and set(labels) == set(range(count)):
        return values.sort_index()
    raise UnusableResult(f"the column {name!r} does not have the index of the batch: {_ADVICE_ON_ORDER}, with the index 0, 1, …")


def _is_passed_on(values: Any, column: pa.Table, format: str) -> bool:
    """Report whether a returned column is still as the function got it."""
    if isinstance(values, pa.ChunkedArray):
        return bool(values.equals(column[0]))
    if format == "pandas" and hasattr(values, "iloc"):
        return bool(values.equals(to_pandas(column).iloc[:, 0]))
    return isinstance(values, np.ndarray) and is_same_value(values, to_numpy(column[0]))


def is_same_value(one: Any, other: Any) -> bool:
    """Compare types and values. NaN equals NaN."""
    if type(one) is not type(other):
        return False
    if isinstance(one, np.ndarray):
        if (one.dtype, one.shape) != (other.dtype, other.shape):
            return False
        return is_same_value(one.tolist(), other.tolist()) if one.dtype == object else bool(one.tobytes() == other.tobytes())
    if isinstance(one, dict):
        return is_same_value(list(one.items()), list(other.items()))
    if isinstance(one, list | tuple):
        return len(one) == len(other) and all(map(is_same_value, one, other))
    return bool(one == other or (one != one and other != other))


def _check_order(source: pa.Table, new: dict[str, pa.Array], passed_on: dict[str, pa.Array]) -> None:
    """Refuse a result that has columns of the batch in another order.

    Predicted labels that replace the source's may be those in another order by chance, so one such column proves little.
    """
    returned = new | passed_on
    names = [name for name in source.column_names if name in returned and _is_flat(returned[name]) and _is_flat(source[name])]
    if new.keys().isdisjoint(names):
        return
    moved = {}
    for name in names:
        before, after = source[name].to_pylist(), returned[name].to_pylist()
        counts = collections.Counter(before)
        if before == after and len(counts) == len(before):
            return
        if before != after and counts == collections.Counter(after):
            moved[name] = len({old for old, now in zip(before, after, strict=True) if old != now})
    is_whole_batch = new.keys() > set(source.column_names) and len(moved) == len(names)
    for name, count in moved.items():
        if is_whole_batch or len(moved) > 1 or name in _KEY_COLUMNS or count >= max(_MIN_MOVED_VALUES, source.num_rows / 2):
            raise UnusableResult(f"the column {name!r} has the values of the batch in another order: {_ADVICE_ON_ORDER}, or rename it")


def _is_flat(column: pa.Array | pa.ChunkedArray) -> bool:
    return not pa.types.is_nested(getattr(column.type, "storage_type", column.type))


def _explode_columns(columns: dict[str, pa.Array], names: Sequence[str]) -> tuple[pa.Table, list[int]]:
    """Return a row for each entry of the lists in the named columns, and the number of rows for each record."""
    flat, lengths = {}, []
    for name in names:
        if name not in columns:
            raise UnusableResult(f"explode names {name!r}, but the columns are {list(columns)}")
        column = columns[name].cast(pa.list_(pa.null())) if pa.types.is_null(columns[name].type) else columns[name]
        if not is_list(column.type):
            raise UnusableResult(f"the column {name!r} is {column.type}: explode needs a list or an array for each record")
        flat[name] = column.flatten()
        lengths.append([length or 0 for length in column.value_lengths().to_pylist()])
    if not lengths or any(other != lengths[0] for other in lengths):
        raise UnusableResult(f"the lists of a record must have one length in all exploded columns: {list(names)}")
    positions = pa.array(np.repeat(np.arange(len(lengths[0])), lengths[0]))
    return pa.table({name: flat[name] if name in flat else column.take(positions) for name, column in columns.items()}), lengths[0]
