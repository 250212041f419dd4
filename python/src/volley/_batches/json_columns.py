# SPDX-License-Identifier: Apache-2.0
"""Makes columns of values that came as JSON, with the types that volley has decided over all records."""

from __future__ import annotations

import contextlib
import json
from typing import Any

import pyarrow as pa

from .buffers import list_to_array

# {"kind": …}, with "element" for a list and "fields" for a struct. Without a kind, all values are null.
ValueType = dict[str, Any]

_SCALARS = {None: pa.null(), "bool": pa.bool_(), "int": pa.int64(), "float": pa.float64()}
_MISFITS = (pa.ArrowException, UnicodeError, OverflowError)
# As missingCells of the Go package dataset.
_MISSING_CELLS = {"", "NA", "N/A", "n/a", "#N/A", "NULL", "null", "None", "\\N"}
_CELL_PARSERS: dict[str | None, Any] = {"int": int, "float": float, "bool": lambda cell: cell.strip().lower() == "true"}


def to_arrow_type(described: ValueType) -> pa.DataType:
    if "element" in described:
        return pa.list_(to_arrow_type(described["element"]))
    if "fields" in described:
        return pa.struct([(field.get("name", ""), to_arrow_type(field)) for field in described["fields"]])
    return _SCALARS.get(described.get("kind"), pa.string())  # also for a struct without fields, which Parquet cannot hold


def to_column(values: list[Any], described: ValueType | None) -> pa.Array:
    """Without a description, the values decide."""
    with contextlib.suppress(*_MISFITS):
        return list_to_array(values, None if described is None else to_arrow_type(described))
    described = described or {"kind": "text"}
    return pa.array([_convert_value(value, described) for value in values], to_arrow_type(described))


def cells_to_column(cells: list[Any], described: ValueType) -> pa.Array:
    """In a column of numbers or booleans, a cell of CSV that is empty or like NA is null."""
    parse = _CELL_PARSERS.get(described.get("kind"))
    if not parse:
        return pa.array(cells, pa.string())
    return pa.array([parse(cell) if cell and cell.strip() not in _MISSING_CELLS else None for cell in cells], to_arrow_type(described))


def _convert_value(value: Any, described: ValueType) -> Any:
    if value is None or described["kind"] in ("bool", "int"):
        return value
    if "element" in described:
        return [_convert_value(element, described["element"]) for element in value]
    if "fields" in described:
        return {field.get("name", ""): _convert_value(value.get(field.get("name", "")), field) for field in described["fields"]}
    if described["kind"] == "float":
        return float(value)  # NaN comes as a text
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text.encode(errors="backslashreplace").decode()  # half of a surrogate pair is not UTF-8
