# SPDX-License-Identifier: Apache-2.0
"""From the columns of a source to a batch, and from a result to rows."""

import dataclasses
import datetime
import decimal
import enum

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from volley._batches.columns import to_arrow, widen_table
from volley._batches.part_file import PartFile
from volley._batches.rows import Records, is_same_value, to_batch, to_rows
from volley._batches.writeback import Writeback
from volley._exit import UnusableResult

pytestmark = pytest.mark.quick

THREE = Records(range(3), pa.table({"id": [10, 11, 12], "text": ["b", "c", "a"]}))
NOON = datetime.datetime(2024, 2, 29, 12)
TYPED = pa.table(
    {
        "large": pa.array([2**64 - 1, None], pa.uint64()),
        "small": pa.array([1, None], pa.int8()),
        "score": pa.array([0.5, None], pa.float32()),
        "flag": [True, None],
        "data": [b"\xff\0", None],
        "time": pa.array([1, None], pa.timestamp("ns", "Asia/Tokyo")),
        "day": [datetime.date(2024, 2, 29), None],
        "price": pa.array([decimal.Decimal("1.50"), None], pa.decimal128(20, 2)),
        "kind": pa.array(["a", None]).dictionary_encode(),
        "tokens": [[2**60 + 1, None], None],
        "image": [{"bytes": b"x", "size": 2**60 + 1}, None],
        "tags": pa.array([[("a", 1)], None], pa.map_(pa.string(), pa.int8())),
    }
)


def store(values):
    part = PartFile(".", Writeback())
    part.append(to_rows(THREE, {"out": values}, []))
    return pq.read_table(part.close()["path"])


@pytest.mark.parametrize("format", ["numpy", "pandas", "arrow"])
def test_returned_batch_keeps_the_types_of_the_source(format):
    assert to_rows(Records(range(2), TYPED), to_batch(TYPED, format), [], format).table == TYPED


@pytest.mark.parametrize("format", ["numpy", "pandas"])
def test_integers_beside_nulls_keep_their_digits(format):
    batch = to_batch(TYPED, format)
    assert [int(batch["large"][0]), int(batch["tokens"][0][0]), batch["image"][0]["size"]] == [2**64 - 1, 2**60 + 1, 2**60 + 1]


def test_changed_batch_replaces_a_column_only_if_it_is_returned():
    batch = to_batch(THREE.table, "numpy")
    batch["id"] *= 2
    assert to_rows(THREE, {}, ["id"]).table.to_pydict() == {"id": [10, 11, 12]}
    assert to_rows(THREE, batch, ["id"]).table["id"].to_pylist() == [20, 22, 24]


@pytest.mark.parametrize("wrap", [np.asarray, pa.array, lambda b: pd.Series(b, copy=False), lambda b: list(b[:, None])])
def test_model_may_use_its_buffer_again(wrap):
    buffer = np.ones(3)
    rows = to_rows(THREE, {"out": wrap(buffer)}, [])
    buffer[:] = 0
    assert np.sum(rows.table["out"].to_pylist()) == 3


@pytest.mark.parametrize(
    "values",
    [
        np.array([1, np.nan, np.inf], "f4"),
        np.arange(12, dtype="f2").reshape(4, 3).T,
        np.arange(72, dtype="u1").reshape(3, 2, 4, 3),
        np.zeros((3, 0, 4), "f4"),
        np.array([1, 2, 3], "datetime64[ns]"),
        [np.ones((2, 3), "u1"), np.ones((1, 5), "u1"), None],
        [np.ones((2, 4), "f4"), np.ones((0, 4), "f4"), np.ones((1, 4), "f4")],
        [np.ones(2, "?"), None, np.ones(2, "?")],
        [np.float32(1), np.float32(2), np.float32("nan")],
        [b"\0a\0", b"", None],
        [2**64 - 1, 1, None],
        [decimal.Decimal("1.25"), None, decimal.Decimal("100.50")],
        [{"words": ["a"]}, None, {"words": []}],
    ],
)
def test_next_map_gets_the_same_values(values):
    for format in ("numpy", "pandas") if isinstance(values[0], np.ndarray) else ("numpy",):
        assert is_same_value(list(to_batch(store(values), format)["out"]), list(values))


def test_matrix_is_a_list_of_fixed_size():
    assert store(np.ones((3, 5), "f4")).schema.types == [pa.list_(pa.float32(), 5)]


def test_tensor_is_detached_and_widened():
    class Tensor:
        def __init__(self, *obstacles):
            self.obstacles, self.dtype = set(obstacles), "torch.bfloat16"

        def __getattr__(self, name):
            if name not in self.obstacles:
                raise AttributeError(name)
            return lambda: Tensor(*self.obstacles - {name})

        def numpy(self):
            assert not self.obstacles
            return np.ones(3, "f4")

    assert store(Tensor("detach", "cpu", "float")).schema.types == [pa.float32()]


def test_sorted_frame_is_aligned_by_its_index():
    frame = to_batch(THREE.table, "pandas").sort_values("text")
    rows = to_rows(THREE, {"upper": frame["text"].str.upper()}, ["id"], "pandas")
    assert rows.table.to_pydict() == {"id": [10, 11, 12], "upper": ["B", "C", "A"]}


@pytest.mark.parametrize(
    ("result", "message"),
    [
        (None, "the result is None"),
        (np.ones(3), "of the type ndarray"),
        ({"out": "abc"}, "single str"),
        ({"out": [1, 2]}, "2 rows for a batch of 3"),
        ([{"out": 1}], "1 rows for a batch of 3"),
        ({"out": [object()] * 3}, "'out' of the result cannot be stored"),
        ({"out": [1, "a", 2]}, "'out' of the result cannot be stored"),
        ({"out": [NOON, 0, 0]}, "both times and numbers"),
        (THREE.table.to_pandas()[1:], "2 rows for a batch of 3"),
        (THREE.table.to_pandas().iloc[[0, 0, 1]], "index of the batch"),
        (THREE.table.to_pandas().sort_values("text", ignore_index=True), "another order"),
        (THREE.table.sort_by("text"), "another order"),
    ],
)
def test_unusable_result(result, message):
    with pytest.raises(UnusableResult, match=message):
        to_rows(THREE, result, ["id"], "pandas")


def test_predictions_may_be_the_labels_in_another_order():
    records = Records(range(3), pa.table({"text": ["a", "b", "c"], "label": [3, 8, 1]}))
    assert to_rows(records, {"label": [8, 3, 1], "score": [1, 1, 1]}, ["text", "label"]).table["label"].to_pylist() == [8, 3, 1]


def test_missing_values_of_pandas_are_null():
    assert store(["a", np.nan, pd.NA])["out"].to_pylist() == ["a", None, None]


def test_several_rows_or_none():
    result = {"box": [np.ones((2, 4), "f4"), [], None], "count": [2, 0, 0]}
    rows = to_rows(THREE, result, ["id"], explode=["box"])
    assert rows.counts == [2, 0, 0]
    assert rows.table.to_pylist() == [{"id": 10, "box": [1] * 4, "count": 2}] * 2
    assert rows.table["box"].type == pa.list_(pa.float32(), 4)
    with pytest.raises(UnusableResult, match="one length"):
        to_rows(THREE, {"a": [[1], [], []], "b": [[], [1], []]}, [], explode=True)


@pytest.mark.parametrize(
    ("values", "stored"),
    [
        ([np.float16(0.5), 0], [0.5, 0.0]),
        ([NOON.date(), NOON], [NOON.replace(hour=0), NOON]),
        ([pd.Timestamp(1), pd.NaT], [pd.Timestamp(1), None]),
        ([np.datetime64(NOON, "D"), None], [NOON.date(), None]),
        (np.array([NOON], "datetime64[h]"), [NOON]),
        ([np.nan, True], [None, True]),
        ([np.ones((1, 1)), np.nan], [[[1.0]], None]),
        ([np.ma.masked_equal([1, -999], -999)], [[1, None]]),
        ([dataclasses.make_dataclass("Answer", ["mood"])(enum.Enum("Mood", {"GLAD": "glad"}).GLAD)], [{"mood": "glad"}]),
        (pd.DataFrame({"a": [1], "b": [2]}), [[1, 2]]),
    ],
)
def test_no_value_is_cut_to_fit_its_column(values, stored):
    assert is_same_value(to_arrow(values).to_pylist(), stored)


@pytest.mark.parametrize(
    ("first", "second", "stored"),
    [
        (["a"], pd.Series([np.nan]), [None]),
        ([1], [np.nan], [np.nan]),
        ([np.array([])], [np.array([7])], [[7]]),
        ([np.array(["a"])], [np.array([])], [[]]),
        ([decimal.Decimal("1.5")], [0], [decimal.Decimal(0)]),
    ],
)
def test_batch_without_findings_fits_the_others(first, second, stored):
    known, table = (pa.table({"out": to_arrow(values)}) for values in (first, second))
    assert is_same_value(widen_table(table, known.schema)["out"].to_pylist(), stored)


def test_squeezed_score_of_a_single_record():
    assert to_rows(THREE.take([0]), {"out": np.ones((1, 1), "f4").squeeze()}, []).table == pa.table({"out": np.ones(1, "f4")})
