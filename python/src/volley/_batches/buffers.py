# SPDX-License-Identifier: Apache-2.0
"""Converts the usual columns through their buffers.

`pyarrow.array` and `to_numpy` import pandas if it is installed. That takes each process longer than 100,000 embeddings do.
"""

from __future__ import annotations

from typing import Any

import numpy as np
import pyarrow as pa

_TYPES_OF_VALUES = {bool: pa.bool_(), int: pa.int64(), float: pa.float64(), str: pa.string(), bytes: pa.binary()}
_NUMBERS = [np.dtype(name) for name in ("?", "i1", "i2", "i4", "i8", "u1", "u2", "u4", "u8", "f2", "f4", "f8")]
_DTYPES = {pa.from_numpy_dtype(dtype): dtype for dtype in _NUMBERS}
_TYPES_OF_DTYPES = {dtype: kind for kind, dtype in _DTYPES.items()}
_MAX_OFFSET = 2**31 - 1


def list_to_array(values: list[Any], kind: pa.DataType | None = None) -> pa.Array:
    """Return what `pyarrow.array` does."""
    classes = set(map(type, values))
    own = _TYPES_OF_VALUES.get(classes.pop()) if len(classes) == 1 else None
    if own is None or kind not in (None, own):
        return pa.array(values, kind)
    if own in _DTYPES:
        return vector_to_array(np.array(values, _DTYPES[own]))
    return bytes_to_array(list(map(str.encode, values)) if own == pa.string() else values, own)


def bytes_to_array(values: list[Any], kind: pa.DataType) -> pa.Array:
    """Return what `pyarrow.array` does for bytes, views of bytes and None, as binary values or as texts."""
    present = [b"" if value is None else value for value in values] if None in values else values
    offsets = np.cumsum([0, *map(len, present)])
    if offsets[-1] > _MAX_OFFSET:
        return pa.array(values, kind)
    validity = None if present is values else pa.py_buffer(np.packbits([value is not None for value in values], bitorder="little"))
    return pa.Array.from_buffers(kind, len(values), [validity, pa.py_buffer(offsets.astype("i4")), pa.py_buffer(b"".join(present))])


def vector_to_array(vector: Any) -> pa.Array:
    """Return what `pyarrow.array` does for a contiguous NumPy array with one axis. The two may share memory."""
    if type(vector) is not np.ndarray or vector.dtype not in _TYPES_OF_DTYPES:
        return pa.array(vector)
    data = np.packbits(vector, bitorder="little") if vector.dtype == bool else vector
    return pa.Array.from_buffers(_TYPES_OF_DTYPES[vector.dtype], len(vector), [None, pa.py_buffer(data)])


def array_to_vector(column: pa.Array) -> Any:
    """Return a writable copy of numbers or times."""
    dtype = _DTYPES.get(column.type)
    if dtype is None or column.null_count or not len(column):
        return column.to_numpy(zero_copy_only=False, writable=True)
    data = column.buffers()[1]
    if column.type == pa.bool_():
        bits = np.frombuffer(data, "u1", offset=column.offset // 8)
        return np.unpackbits(bits, count=column.offset % 8 + len(column), bitorder="little")[column.offset % 8 :].astype(bool)
    return np.frombuffer(data, dtype, len(column), column.offset * dtype.itemsize).copy()
