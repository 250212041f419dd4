# SPDX-License-Identifier: Apache-2.0
"""Thrift's compact protocol, in which Parquet has its footer and the headers of its pages.

It needs no schema, so fields that a newer pyarrow writes pass through unchanged. Parquet uses neither maps nor sets.
"""

from __future__ import annotations

import io
from typing import Any

TRUE, FALSE, BYTE, I16, I32, I64, DOUBLE, BINARY, LIST = range(1, 10)
STRUCT = 12

Field = tuple[int, int]
"""An id and a type. The type of a boolean field is its value."""
Struct = dict[Field, Any]
"""A list is the type of its entries and a list of them. What is no integer, list or struct stays bytes."""

_FIXED_BYTES = {TRUE: 1, FALSE: 1, BYTE: 1, DOUBLE: 8}
# The most that fits beside a type in one byte: the step from the last id, or the mark of a long list.
_MAX_NIBBLE = 15


def encode_varint(number: int) -> bytes:
    encoded = bytearray()
    while number > 0x7F:
        encoded.append(number & 0x7F | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


def encode_struct(struct: Struct) -> bytes:
    encoded = bytearray()
    last_id = 0
    for (field_id, kind), value in struct.items():
        if 0 < field_id - last_id <= _MAX_NIBBLE:
            encoded.append((field_id - last_id) << 4 | kind)
        else:
            encoded.append(kind)
            encoded += _encode_value(I16, field_id)
        if kind not in (TRUE, FALSE):
            encoded += _encode_value(kind, value)
        last_id = field_id
    encoded.append(0)
    return bytes(encoded)


def _encode_value(kind: int, value: Any) -> bytes:
    if I16 <= kind <= I64:
        return encode_varint((value << 1) ^ (value >> 63))
    if kind == STRUCT:
        return encode_struct(value)
    if kind == BINARY:
        return encode_varint(len(value)) + bytes(value)
    if kind == LIST:
        entry_kind, entries = value
        header = bytes([min(len(entries), _MAX_NIBBLE) << 4 | entry_kind])
        if len(entries) >= _MAX_NIBBLE:
            header += encode_varint(len(entries))
        return header + b"".join([_encode_value(entry_kind, entry) for entry in entries])
    return bytes(value)


def read_struct(stream: io.BytesIO) -> Struct:
    struct: Struct = {}
    field_id = 0
    while header := stream.read(1)[0]:
        step, kind = divmod(header, 16)
        field_id = field_id + step if step else _read_value(stream, I16)
        struct[field_id, kind] = None if kind in (TRUE, FALSE) else _read_value(stream, kind)
    return struct


def _read_value(stream: io.BytesIO, kind: int) -> Any:
    if I16 <= kind <= I64:
        zigzag = _read_varint(stream)
        return (zigzag >> 1) ^ -(zigzag & 1)
    if kind == STRUCT:
        return read_struct(stream)
    if kind == BINARY:
        return stream.read(_read_varint(stream))
    if kind == LIST:
        count, entry_kind = divmod(stream.read(1)[0], 16)
        if count == _MAX_NIBBLE:
            count = _read_varint(stream)
        return entry_kind, [_read_value(stream, entry_kind) for _ in range(count)]
    return stream.read(_FIXED_BYTES[kind])


def _read_varint(stream: io.BytesIO) -> int:
    number = 0
    shift = 0
    while (byte := stream.read(1)[0]) > 0x7F:
        number |= (byte & 0x7F) << shift
        shift += 7
    return number | byte << shift
