# SPDX-License-Identifier: Apache-2.0
"""Parts with tensors, whose pages are our own, hold what pyarrow's writer would have put there."""

import io
import math
import os

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from volley._batches import part_file, tensor_pages, thrift
from volley._batches.columns import to_arrow
from volley._batches.rows import Rows
from volley._batches.tensor_writer import TensorWriter, has_mostly_tensors
from volley._batches.writeback import Writeback

pytestmark = pytest.mark.quick


def draw_tensors(*shape, dtype="f4", scale=1):
    return to_arrow(np.random.default_rng(1).standard_normal(shape).astype(dtype) * scale)


def write_part(table, batch):
    part = part_file.PartFile(os.getcwd(), Writeback())
    for first in range(0, len(table), batch):
        rows = table[first : first + batch]
        part.append(Rows(range(first, first + len(rows)), rows))
    path = part.close()["path"]
    assert isinstance(part._writer, TensorWriter)
    return pq.ParquetFile(path)


@pytest.mark.parametrize("dtype", ["f2", "f4", "f8"])
@pytest.mark.parametrize("shape", [(16,), (384,), (1, 65), (3, 1, 2, 17), (5, 1000)])
@pytest.mark.parametrize("batch", [1, 7, 100])
@pytest.mark.parametrize("scale", [1, 0], ids=["plain", "compressed"])
def test_tensors_cross_batches_pages_and_row_groups(monkeypatch, dtype, shape, batch, scale):
    monkeypatch.setattr(tensor_pages, "_PAGE_BYTES", 5000)
    monkeypatch.setattr(part_file, "_MAX_GROUP_BYTES", 100_000)
    table = pa.table({"tensor": draw_tensors(53, *shape, dtype=dtype, scale=scale)})[3:]
    assert write_part(table, batch).read() == table


def test_other_columns_keep_their_place_types_and_statistics(monkeypatch):
    monkeypatch.setattr(part_file, "_MAX_GROUP_BYTES", 1)
    required = pa.list_(pa.field("element", pa.float32(), nullable=False), 20)
    table = pa.table(
        {
            "id": range(100),
            "größe.x": draw_tensors(100, 200),
            "größe": [{"x": [n] * (n % 3), "label": None if n % 2 else "cat"} for n in range(100)],
            "required": draw_tensors(100, 20).cast(required),
            "seen": pa.array(range(100), pa.timestamp("us", "Asia/Tokyo")),
            "nothing": pa.nulls(100),
            "box": draw_tensors(100, 4),
        }
    )
    file = write_part(table, 5)
    assert file.read() == table
    groups = [file.metadata.row_group(n) for n in range(file.num_row_groups)]
    assert [group.column(0).statistics.min for group in groups] == list(range(0, 100, 5))
    end = len(b"PAR1")
    for chunk in (group.column(n) for group in groups for n in range(group.num_columns)):
        assert (chunk.dictionary_page_offset or chunk.data_page_offset) == end
        end += chunk.total_compressed_size


def test_row_group_with_a_null_is_left_to_pyarrow(monkeypatch):
    monkeypatch.setattr(part_file, "_MAX_GROUP_BYTES", 1)
    cells = [[None] + [1.0] * 63, [2.0] * 64, [3.0] * 63 + [None]]
    table = pa.table({"gaps": pa.array(cells, pa.list_(pa.float32(), 64)), "whole": draw_tensors(3, 64)})
    assert write_part(table, 1).read() == table


def test_special_floats_keep_their_bits():
    floats = np.array([[math.nan, -0.0, math.inf, 1e-45] * 4], "f4")
    stored = write_part(pa.table({"tensor": to_arrow(floats)}), 1).read()
    assert stored["tensor"][0].values.to_numpy().tobytes() == floats.tobytes()


def test_only_floats_that_shrink_are_compressed():
    padded = np.random.default_rng(1).standard_normal((6, 256, 384), "f4")
    padded[:, 128:] = 0
    late = np.random.default_rng(1).standard_normal((6, 20_000), "f4")
    late[1:] = 0
    table = pa.table({"random": draw_tensors(6, 384), "padded": to_arrow(padded), "late": to_arrow(late)})
    file = write_part(table, 6)
    assert file.read() == table
    assert [file.metadata.row_group(0).column(n).compression for n in range(3)] == ["UNCOMPRESSED", "SNAPPY", "SNAPPY"]


@pytest.mark.parametrize(
    ("kind", "leaf_count", "is_faster"),
    [
        (pa.list_(pa.float32(), 384), 3, True),
        (pa.list_(pa.float32(), 384), 100, False),
        (pa.list_(pa.float32()), 1, False),
        (pa.list_(pa.uint8(), 384), 1, False),
        (pa.list_(pa.list_(pa.float32(), 3), 1000), 1, False),
        (pa.list_(pa.list_(pa.float32(), 384), 0), 1, False),
    ],
)
def test_which_parts_get_our_pages(kind, leaf_count, is_faster):
    assert has_mostly_tensors(pa.schema({"column": kind}), leaf_count) == is_faster


def test_footer_of_pyarrow_is_encoded_as_it_was():
    file = io.BytesIO()
    table = pa.table({f"column {n}": pa.array([-n, None], pa.int8()) for n in range(20)} | {"tensor": draw_tensors(2, 3, dtype="f2")})
    pq.write_table(table, file, sorting_columns=[pq.SortingColumn(0, descending=True)])
    content = file.getvalue()
    footer = content[-8 - int.from_bytes(content[-8:-4], "little") : -8]
    assert thrift.encode_struct(thrift.read_struct(io.BytesIO(footer))) == footer


def test_distant_field_with_a_negative_number():
    struct = {(40, thrift.I64): -65}
    assert thrift.encode_struct(struct) == b"\x06\x50\x81\x01\x00"
    assert thrift.read_struct(io.BytesIO(b"\x06\x50\x81\x01\x00")) == struct
