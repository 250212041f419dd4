# SPDX-License-Identifier: Apache-2.0
"""Joins what `prepare_each` has returned for the records of a batch."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np


def stack_values(values: Sequence[Any]) -> Any:
    """Return numbers, arrays and tensors with a new first axis, and dicts and tuples with their members stacked.

    All else becomes a list, and so do values that differ in kind, shape or keys.
    """
    first = values[0]
    if all(isinstance(value, Mapping) and value.keys() == first.keys() for value in values):
        return {key: stack_values([value[key] for value in values]) for key in first}
    if isinstance(first, tuple) and all(type(value) is type(first) and len(value) == len(first) for value in values):
        members = [stack_values(column) for column in zip(*values, strict=True)]
        return getattr(first, "_make", tuple)(members)
    torch = sys.modules.get("torch")
    if torch and all(isinstance(value, torch.Tensor) and value.shape == first.shape for value in values):
        return torch.stack(tuple(values))
    if all(map(_is_array_or_number, values)):
        return _stack_arrays(values)
    return list(values)


def _is_array_or_number(value: object) -> bool:
    """Other subclasses of arrays would lose their masks or units."""
    return type(value) in (np.ndarray, np.memmap, bool, int, float) or isinstance(value, np.number | np.bool_ | np.datetime64)


def _stack_arrays(values: Sequence[Any]) -> Any:
    arrays = [np.asarray(value) for value in values]
    kinds = {array.dtype.kind for array in arrays}
    # NumPy would turn numbers beside texts into texts, and integers with and without a sign into floats.
    keeps_values = len(kinds) == 1 or kinds == {"i", "f"}
    return np.stack(arrays) if keeps_values and len({array.shape for array in arrays}) == 1 else list(values)
