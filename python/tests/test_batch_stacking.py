# SPDX-License-Identifier: Apache-2.0
"""What the function gets of the results of prepare_each."""

import collections

import numpy as np
import pytest

from volley._batches.rows import is_same_value
from volley._batches.stacking import stack_values

Pair = collections.namedtuple("Pair", "pixels name")
ROW = np.ones(3, "f4")
ROWS = np.ones((2, 3), "f4")


@pytest.mark.quick
@pytest.mark.parametrize(
    ("values", "stacked"),
    [
        ([ROW, ROW], ROWS),
        ([ROW], ROWS[:1]),
        ([1, 0.5], np.array([1, 0.5])),
        ([np.float32(1), np.float32(1)], ROW[:2]),
        ([True, False], np.array([True, False])),
        ([(ROW, "a"), (ROW, "b")], (ROWS, ["a", "b"])),
        ([Pair(ROW, b"a"), Pair(ROW, b"b")], Pair(ROWS, [b"a", b"b"])),
        ([{"x": {"y": ROW}, "n": 1}, collections.UserDict(n=2, x={"y": ROW})], {"x": {"y": ROWS}, "n": np.array([1, 2])}),
        ([{"x": ROW, "boxes": ROW}, {"x": ROW, "boxes": ROW[:1]}], {"x": ROWS, "boxes": [ROW, ROW[:1]]}),
    ],
)
def test_stacked(values, stacked):
    assert is_same_value(stack_values(values), stacked)


@pytest.mark.quick
@pytest.mark.parametrize(
    "values",
    [
        ["a", "b"],
        [[1, 2], [3, 4]],
        [ROW, ROW[:2]],
        [ROW, None],
        [None, {"a": 1}],
        [{"a": 1}, None],
        [{"a": 1}, {"b": 1}],
        [(1,), (1, 2)],
        [2**63 + 1, -1],
        [np.array(["a"]), np.array([1])],
        [np.ma.array([1], mask=[True])] * 2,
    ],
)
def test_left_as_a_list(values):
    stacked = stack_values(values)
    assert type(stacked) is list and list(map(id, stacked)) == list(map(id, values))


@pytest.mark.long
def test_tensors():
    torch = pytest.importorskip("torch")
    pixels, boxes = stack_values([(torch.ones(3, dtype=torch.bfloat16), torch.ones(count)) for count in (1, 2)])
    assert pixels.shape == (2, 3) and pixels.dtype == torch.bfloat16
    assert [len(of_record) for of_record in boxes] == [1, 2]
