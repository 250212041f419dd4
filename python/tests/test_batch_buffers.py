# SPDX-License-Identifier: Apache-2.0
"""What keeps a task quick: conversions that give pyarrow's results without pandas, and parts that are cheap to write."""

import os
import sys
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import volley
from volley._batches.buffers import array_to_vector, bytes_to_array, list_to_array, vector_to_array
from volley._batches.part_file import PartFile
from volley._batches.record_file import read_record_file
from volley._batches.rows import Rows
from volley._batches.writeback import Writeback

COMMON_ENCODINGS = {"PLAIN", "RLE", "RLE_DICTIONARY"}


@pytest.mark.quick
@pytest.mark.parametrize("dtype", ["?", "i1", "i4", "i8", "u1", "u8", "f2", "f4", "f8", "M8[us]"])
def test_numbers_are_converted_as_by_pyarrow(dtype):
    vector = (np.arange(30) % 3).astype(dtype)
    column = vector_to_array(vector)
    assert column == pa.array(vector)
    for first, end in (0, 30), (3, 5), (11, 28), (4, 4):
        back = array_to_vector(column[first:end])
        assert (back.dtype, back.tolist(), back.flags.writeable) == (vector.dtype, vector[first:end].tolist(), True)
        assert not np.shares_memory(back, vector)


@pytest.mark.quick
def test_missing_numbers_stay_missing():
    assert vector_to_array(np.ma.array([1, 2], mask=[True, False])).to_pylist() == [None, 2]
    assert np.isnan(array_to_vector(pa.array([1.5, None]))).tolist() == [False, True]


@pytest.mark.quick
@pytest.mark.parametrize(
    "values, kind",
    [
        *((values, None) for values in ([], [None], [True, False], [-(2**63), 0], [0.1], [1, 0.5], ["", "東京\0"], [""], ["a", None])),
        ([b"\xff", b""], pa.binary()),
        ([1, 2], pa.float64()),
        ([], pa.string()),
    ],
)
def test_lists_are_converted_as_by_pyarrow(values, kind):
    column = list_to_array(values, kind)
    column.validate(full=True)
    assert column == pa.array(values, kind)


@pytest.mark.quick
@pytest.mark.parametrize("values", [[], [None], [memoryview(b"abc")[1:], b""], [None, b"a", *[None] * 8, memoryview(b"bc")]])
def test_members_are_converted_as_by_pyarrow(values):
    column = bytes_to_array(values, pa.binary())
    column.validate(full=True)
    assert column == pa.array(values, pa.binary())


@pytest.mark.quick
@pytest.mark.parametrize("values, error", [([2**63], OverflowError), (["\ud800"], UnicodeError)])
def test_lists_are_refused_as_by_pyarrow(values, error):
    for convert in pa.array, list_to_array:
        with pytest.raises(error):
            convert(values)


@pytest.mark.quick
@pytest.mark.parametrize("size", [0, 1, 64 << 10, (320 << 10) + 1])
def test_record_file_is_read_whole(size):
    content = os.urandom(size)
    Path("file").write_bytes(content)
    assert read_record_file("file") == content


@pytest.mark.quick
def test_parts_have_common_encodings_and_every_column_is_compressed():
    columns = {
        "score": [0.5],
        "vector": pa.array([[0.5]], pa.list_(pa.float32(), 1)),
        "tensor": pa.FixedShapeTensorArray.from_numpy_ndarray(np.ones((1, 2, 2))),
        "counts": pa.array([[("a", 1)]], pa.map_(pa.string(), pa.int8())),
        "view": pa.array([[1]], pa.list_view(pa.int8())),
        "box": [{"label": "cat"}],
    }
    part = PartFile(".", Writeback())
    part.append(Rows([0], pa.table(columns)))
    group = pq.read_metadata(part.close()["path"]).row_group(0)
    chunks = [group.column(leaf) for leaf in range(group.num_columns)]
    assert [chunk.compression for chunk in chunks] == ["SNAPPY"] * 3 + ["ZSTD"] * 4
    assert {encoding for chunk in chunks for encoding in chunk.encodings} <= COMMON_ENCODINGS


@pytest.mark.parametrize("source", ["texts.parquet", "*.txt"])
def test_tasks_do_not_import_pandas(source):
    def embed(batch):
        count = len(next(iter(batch.values())))
        return {"embedding": np.ones((count, 3), "f4"), "label": ["cat"] * count, "has_pandas": ["pandas" in sys.modules] * count}

    pq.write_table(pa.table({"id": [1, 2], "text": ["a", "b"]}), "texts.parquet")
    for name in "a.txt", "b.txt":
        Path(name).write_text(name)
    volley.map_batches(embed, source, batch=1, concurrency=1, to="out")
    assert pq.read_table("out")["has_pandas"].to_pylist() == [False, False]
