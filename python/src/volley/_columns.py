# SPDX-License-Identifier: Apache-2.0
"""Converts single columns between Arrow and NumPy, and widens their types.

An array in a cell is nested lists, of fixed size along each axis on which all cells agree. Every reader of Parquet
understands those, and a list of fixed size can become a variable one when a later batch has another shape.
"""

from __future__ import annotations

import math
import os
from collections.abc import Mapping
from typing import Any

import numpy as np
import pyarrow as pa

_PLAIN_KINDS = {type(None), bool, int, float, str, bytes}


def is_list(kind: pa.DataType) -> bool:
    return isinstance(kind, pa.ListType | pa.LargeListType | pa.FixedSizeListType)


def _is_number(kind: pa.DataType) -> bool:
    return bool(pa.types.is_integer(kind) or pa.types.is_floating(kind) or pa.types.is_boolean(kind))


def copy_column(column: pa.Array | pa.ChunkedArray) -> pa.Array:
    """Return one array that shares no memory: the original may be overwritten, or be a slice of something large."""
    chunks = column.chunks if isinstance(column, pa.ChunkedArray) else [column]
    copy = pa.concat_arrays(chunks or [pa.nulls(0, column.type)])
    return copy.cast(_to_nullable_type(copy.type)) if copy.null_count else copy


def to_numpy(column: pa.Array | pa.ChunkedArray) -> Any:
    """Return a writable array with an entry for each row. What NumPy cannot hold exactly becomes Python objects."""
    if isinstance(column, pa.ChunkedArray):
        column = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
    kind = column.type
    if pa.types.is_dictionary(kind):
        return to_numpy(column.dictionary_decode())
    if isinstance(kind, pa.FixedShapeTensorType) and not column.null_count:
        return column.to_numpy_ndarray().copy()
    if isinstance(kind, pa.BaseExtensionType) and is_list(kind.storage_type):
        return to_numpy(column.storage)
    if pa.types.is_fixed_size_list(kind) and not column.null_count:
        values = to_numpy(column.flatten())
        return values.reshape(len(column), kind.list_size, *values.shape[1:])
    if is_list(kind) and _is_number(_to_leaf_type(kind)):
        return _to_objects([_cell_to_numpy(cell.values) if cell.is_valid else None for cell in column])
    has_own_null = pa.types.is_floating(kind) or pa.types.is_timestamp(kind) or pa.types.is_duration(kind) or pa.types.is_date(kind)
    if has_own_null or kind in (pa.string(), pa.large_string(), pa.binary()) or (_is_number(kind) and not column.null_count):
        return column.to_numpy(zero_copy_only=False, writable=True)
    return _to_objects(column.to_pylist())


def _to_leaf_type(kind: pa.DataType) -> pa.DataType:
    return _to_leaf_type(kind.value_type) if is_list(kind) else kind


def _to_objects(values: list[Any]) -> Any:
    return np.fromiter(values, object, len(values))


def _cell_to_numpy(cell: pa.Array) -> Any:
    """Return the content of one list, with an axis for each level whose lists have one length."""
    if is_list(cell.type) and not pa.types.is_fixed_size_list(cell.type) and not cell.null_count:
        lengths = np.diff(cell.offsets.to_numpy())
        length = lengths.max(initial=0)
        if (lengths == length).all():
            values = _cell_to_numpy(cell.flatten())
            return values.reshape(len(cell), length, *values.shape[1:])
    return to_numpy(cell)


def to_pandas(table: pa.Table) -> Any:
    """Return a writable DataFrame with the index 0, 1, …"""
    import pandas

    columns = {}
    for name, column in zip(table.column_names, table.columns, strict=True):
        if pa.types.is_nested(column.type) or isinstance(column.type, pa.FixedShapeTensorType):
            columns[name] = _to_objects(list(to_numpy(column)))
        elif pa.types.is_integer(column.type) and column.null_count:
            columns[name] = pandas.array(column.to_pylist(), str(column.type).replace("u", "U").replace("i", "I"))
        else:
            columns[name] = column.to_pandas()
    return pandas.DataFrame(columns, pandas.RangeIndex(table.num_rows), copy=True)


def from_tensor(value: Any) -> Any:
    """Return a tensor of any library as a NumPy array, which may share its memory, and anything else as it is."""
    if hasattr(value, "detach") and hasattr(value, "cpu"):
        value = value.detach().cpu()
        return (value.float() if _is_unknown_float(value.dtype) else value).numpy()
    if hasattr(value, "__cuda_array_interface__") and hasattr(value, "get"):  # CuPy
        value = value.get()
    if hasattr(value, "__array__") and hasattr(value, "dtype") and not isinstance(value, np.generic):
        value = np.asarray(value) if isinstance(value, np.matrix) else np.asanyarray(value)
        return value.astype("float32") if value.dtype.kind == "V" and _is_unknown_float(value.dtype) else value
    return value


def _is_unknown_float(dtype: object) -> bool:
    """Parquet has no such type, and float32 holds all its values."""
    return "bfloat16" in str(dtype) or "float8" in str(dtype)


def to_arrow(values: Any) -> pa.Array:
    """Return a copy of a column, so that a model may use its buffer again."""
    if hasattr(values, "isna") and values.dtype != object:  # pandas; NaN in a column of floats is a value
        values = values.to_numpy() if isinstance(values.dtype, np.dtype) else pa.array(values)
    elif hasattr(values, "isna"):
        values = [None if is_missing else value for value, is_missing in zip(values, values.isna(), strict=True)]
    elif hasattr(values, "to_arrow"):  # Polars
        values = values.to_arrow()
    if isinstance(values, pa.Array | pa.ChunkedArray):
        if not isinstance(values.type, pa.FixedShapeTensorType) or values.null_count:
            return copy_column(values)
        values = to_numpy(values)
    values = from_tensor(values)
    if isinstance(values, np.ndarray) and values.ndim:
        return _array_to_arrow(values)
    if isinstance(values, str | bytes | Mapping | set | np.ndarray) or not hasattr(values, "__iter__"):
        raise TypeError(f"it is a single {type(values).__name__}, not a list or an array with a value for each record")
    return _cells_to_arrow(list(values))


def _array_to_arrow(array: Any) -> pa.Array:
    if array.dtype.kind in "OSUT":  # pyarrow would cut a text at a zero byte
        column = _cells_to_arrow(array.ravel().tolist())
    else:
        column = pa.array(array.astype(array.dtype.newbyteorder("="), order="C").ravel())
    for axis in range(array.ndim - 1, 0, -1):
        if array.shape[axis]:
            column = pa.FixedSizeListArray.from_arrays(column, array.shape[axis])
        else:
            column = _to_lists(column, [0] * math.prod(array.shape[:axis]))
    return column


def _to_lists(values: pa.Array, lengths: Any, nulls: pa.Array | None = None) -> pa.Array:
    offsets = np.concatenate([[0], np.cumsum(lengths, dtype="int64")])
    return pa.ListArray.from_arrays(pa.array(offsets, pa.int32()), values, mask=nulls)


def _cells_to_arrow(cells: list[Any]) -> pa.Array:
    if set(map(type, cells)) <= _PLAIN_KINDS:
        return _scalars_to_arrow(cells)
    cells = list(map(_to_known_value, cells))
    present = [cell for cell in cells if cell is not None]
    nulls = pa.array([cell is None for cell in cells]) if len(present) < len(cells) else None
    if all(isinstance(cell, Mapping) for cell in present):
        names = list(dict.fromkeys(name for cell in present for name in cell))
        members = [_cells_to_arrow([cell.get(name) if cell else None for cell in cells]) for name in names]
        return pa.StructArray.from_arrays(members, list(map(str, names)), mask=nulls) if names else pa.nulls(len(cells))
    if not all(isinstance(cell, list | tuple | np.ndarray) for cell in present):
        return _scalars_to_arrow(cells)
    filled = [cell for cell in present if len(cell)] or present
    if not all(isinstance(cell, np.ndarray) for cell in filled):
        values = _cells_to_arrow([value for cell in filled for value in cell])
    elif len(filled) == len(cells) and len({cell.shape for cell in cells}) == 1:
        return _array_to_arrow(np.stack(cells))
    elif len({cell.shape[1:] for cell in filled}) == 1:
        values = _array_to_arrow(np.concatenate(filled))
    else:
        values = _cells_to_arrow([row for cell in filled for row in cell])
    return _to_lists(values, [0 if cell is None else len(cell) for cell in cells], nulls)


def _to_known_value(value: Any) -> Any:
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    value = from_tensor(value)
    return value[()] if isinstance(value, np.ndarray) and not value.ndim else value


def _scalars_to_arrow(values: list[Any]) -> pa.Array:
    try:
        return pa.array(values)
    except OverflowError:  # such as hashes of 64 bits
        return pa.array(values, pa.uint64())
    except (TypeError, ValueError):  # pandas marks missing values with NA or NaT, and missing texts with NaN
        return pa.array(values, from_pandas=True)


def _to_nullable_type(kind: pa.DataType) -> pa.DataType:
    """pyarrow cannot read a null from Parquet where it expects a list of fixed size."""
    if pa.types.is_struct(kind):
        return pa.struct([(member.name, _to_nullable_type(member.type)) for member in kind])
    return pa.list_(kind.value_type) if pa.types.is_fixed_size_list(kind) else kind


def widen_fields(old: pa.Schema | pa.StructType, new: pa.Schema | pa.StructType) -> list[pa.Field]:
    """Return fields that hold the values of both, or raise a TypeError that names the one which cannot."""
    old_types, new_types = ({field.name: field.type for field in fields} for fields in (old, new))
    fields = []
    for name in old_types | new_types:
        one, other = old_types.get(name, pa.null()), new_types.get(name, pa.null())
        try:
            fields.append(pa.field(name, _widen_type(one, other)))
        except (TypeError, pa.ArrowException):
            raise TypeError(f"the column {name!r} is {one} in one batch and {other} in another") from None
    return fields


def _widen_type(one: pa.DataType, other: pa.DataType) -> pa.DataType:
    if one == other:
        return one
    for this, that in ((one, other), (other, one)):
        if pa.types.is_null(this):
            return _to_nullable_type(that)
        if pa.types.is_dictionary(this):
            return _widen_type(this.value_type, that)
        if this == pa.uint64() and pa.types.is_integer(that):
            return this
        if pa.types.is_timestamp(this) and pa.types.is_timestamp(that) and that.tz and not this.tz:  # NumPy's times are in UTC
            return _widen_type(pa.timestamp(this.unit, that.tz), that)
    if is_list(one) and is_list(other):
        size = getattr(one, "list_size", -1)
        return pa.list_(_widen_type(one.value_type, other.value_type), size if size == getattr(other, "list_size", -1) else -1)
    if pa.types.is_struct(one) and pa.types.is_struct(other):
        return pa.struct(widen_fields(one, other))
    return pa.unify_schemas([pa.schema({"": one}), pa.schema({"": other})], promote_options="permissive").types[0]
