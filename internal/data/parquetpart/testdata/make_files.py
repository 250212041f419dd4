# SPDX-License-Identifier: Apache-2.0
"""Writes the Parquet files beside it. Last run with pyarrow 25.0.1, polars 2.2.0 and duckdb 2.0.1."""

import os
from datetime import date, time, timedelta
from decimal import Decimal

import duckdb
import polars
import pyarrow as pa
import pyarrow.parquet as pq

PIXELS = pa.list_(pa.uint8(), 2)
TOKYO = pa.timestamp("us", "Asia/Tokyo")
BOXES = pa.list_(pa.struct({"at": pa.list_(pa.int8()), "label": pa.string()}))
ALL_TYPES = {
    "flag": pa.array([True, None, False]),
    "text": pa.array(["", None, "東京"]),
    "bytes": pa.array([b"\xff", b"", None]),
    "hash": pa.array([2**64 - 1, 0, None], pa.uint64()),
    "price": pa.array([Decimal("-1.25"), None, Decimal(3)], pa.decimal128(7, 2)),
    "day": pa.array([date(2020, 2, 29), None, date(1900, 1, 1)]),
    "clock": pa.array([time(1), None, time(2)]),
    "seen": pa.array([1, None, 10**15], TOKYO),
    "nothing": pa.nulls(3),
    "kind": pa.DictionaryArray.from_arrays([2, None, 0], ["low", "unused", "high"], ordered=True),
    "vector": pa.array([[0.1, 2], [3, None], [-0.0, float("inf")]], pa.list_(pa.float32(), 2)),
    "mask": pa.array([[[0, 255], [1, 1]]] * 3, pa.list_(PIXELS, 2)),
    "boxes": pa.array([[{"at": [1, -2], "label": "cat"}, None, {"at": []}], [], None], BOXES),
    "counts": pa.array([[("a", 1), ("b", None)], None, []], pa.map_(pa.string(), pa.int32())),
}
ONLY_ARROW = {
    "half": pa.array([1.5, None, -2.0], pa.float16()),
    "took": pa.array([timedelta(1), None, timedelta(0)]),
    "tensor": pa.ExtensionArray.from_storage(pa.fixed_shape_tensor(pa.uint8(), [2, 1]), pa.array([[1, 2], [3, 4], [5, 6]], PIXELS)),
}
# A column in two parts, and the type that holds both.
PAIRS = {
    "null": (pa.nulls(2), pa.array([["a"], []]), pa.list_(pa.string())),
    "empty": (pa.array([[], [None]]), pa.array([[{"x": 1}], None]), pa.list_(pa.struct({"x": pa.int64()}))),
    "guessed": (pa.nulls(2, pa.int32()), pa.array(["a", "b"]), pa.string()),
    "signs": (pa.array([255, 0], pa.uint8()), pa.array([-128, None], pa.int8()), pa.int16()),
    "wide": (pa.array([2**32 - 1, 0], pa.uint32()), pa.array([-1, 0], pa.int32()), pa.int64()),
    "score": (pa.array([[-1, 2], None]), pa.array([[0.5], []], pa.list_(pa.float32())), pa.list_(pa.float64())),
    "half": (pa.array([2**-24, -float("inf")], pa.float16()), pa.array([0.1, 2], pa.float32()), pa.float32()),
    "price": (pa.array([Decimal("-123.5"), None]), pa.array([Decimal("0.125"), Decimal(1)]), pa.decimal128(6, 3)),
    "seen": (pa.array([1, -5], pa.timestamp("ms", "Asia/Tokyo")), pa.array([1, 2], TOKYO), TOKYO),
    "took": (pa.array([1, 2], pa.duration("s")), pa.array([1, 2], pa.duration("us")), pa.duration("us")),
    "digest": (pa.array([b"ab", None], pa.binary(2)), pa.array([b"", b"abc"]), pa.binary()),
    "large": (pa.array(["a", "b"], pa.large_string()), pa.array(["c", "c"]).dictionary_encode(), pa.string()),
    "mask": (pa.array([[[1, 2]]] * 2, pa.list_(PIXELS, 1)), pa.array([[[3, 4]] * 2] * 2, pa.list_(PIXELS, 2)), pa.list_(PIXELS)),
    "boxes": (
        pa.array([[{"at": [1, 2]}, None, {"at": None}], []]),
        pa.array([[{"label": "cat"}], None]),
        pa.list_(pa.struct({"at": pa.list_(pa.int64()), "label": pa.string()})),
    ),
}


def write_all_types() -> None:
    table = pa.table({name: pa.concat_arrays([column] * 4) for name, column in (ALL_TYPES | ONLY_ARROW).items()})
    table = table.append_column(pa.field("id", pa.int64(), nullable=False), [range(12)]).replace_schema_metadata({"model": "v1"})
    pq.write_table(table, "pyarrow.parquet", row_group_size=4, compression="zstd")
    encodings = {"id": "DELTA_BINARY_PACKED", "text": "DELTA_BYTE_ARRAY", "vector.list.element": "BYTE_STREAM_SPLIT", "flag": "RLE"}
    small_pages = {"data_page_version": "2.0", "data_page_size": 1, "write_batch_size": 5, "write_statistics": False}
    pq.write_table(table, "pyarrow_v2.parquet", row_group_size=8, use_dictionary=False, column_encoding=encodings, **small_pages)
    polars.from_arrow(table.select([*ALL_TYPES, "id"])).write_parquet("polars.parquet")
    duckdb.from_arrow(table.select([*ALL_TYPES, "id"])).write_parquet("duckdb.parquet")


def write_pairs() -> None:
    first = pa.table({name: pair[0] for name, pair in PAIRS.items()})
    first = first.append_column(pa.field("missing", PIXELS, nullable=False), pa.array([[1, 2], [3, 4]], PIXELS))
    second = pa.table({name: pair[1] for name, pair in reversed(PAIRS.items())})
    schema = pa.schema({name: pair[2] for name, pair in PAIRS.items()} | {"missing": pa.list_(pa.uint8())})
    pq.write_table(first, "first.parquet")
    pq.write_table(second, "second.parquet")
    pq.write_table(pa.Table.from_pylist(first.to_pylist() + second.to_pylist(), schema), "both.parquet")


if __name__ == "__main__":
    os.chdir(os.path.dirname(os.path.abspath(__file__)))
    write_all_types()
    write_pairs()
