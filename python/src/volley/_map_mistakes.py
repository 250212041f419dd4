# SPDX-License-Identifier: Apache-2.0
"""Finds arguments of `map` that work, but hardly as they were meant."""

from __future__ import annotations

import dis
import functools
import inspect
import re
from collections.abc import Mapping
from typing import Any

from ._warnings import current_log
from ._worker import is_async, is_callable_class, unwrap_partial

# Since Python 3.15 these come between the load of what a comprehension loops over and its GET_ITER.
_COMPREHENSION_SETUP = ("LOAD_FAST_AND_CLEAR", "MAKE_CELL", "SWAP", "BUILD_LIST", "BUILD_SET", "BUILD_MAP")


def refuse_table(items: object) -> None:
    if hasattr(items, "columns"):
        raise TypeError(
            f"a {type(items).__name__} iterates over its columns: use volley.map_batches, "
            'or give a column, or rows as from to_dict("records")'
        )


def warn_of_mistakes(function: Any, items: object, batch: int | None) -> None:
    warn = functools.partial(current_log().warn, stacklevel=3)
    if isinstance(items, str | bytes):
        warn("items-not-a-list", "items", f"items is the text {items[:80]!r}, so each of its characters is an item")
    if isinstance(items, Mapping) and any(kind.__name__.endswith("DatasetDict") for kind in type(items).__mro__):
        remedy = f"choose one, as in items[{next(iter(items), 'train')!r}], which volley.map_batches takes too"
        warn("items-not-a-list", "items", f"items is a {type(items).__name__}, so the names of its splits are the items", remedy=remedy)
    if batch and batch > 1 and callable(function) and not is_async(function) and _seems_to_want_batches(function, items):
        warn("function-expects-batches", "batch", f"with batch={batch} the function still gets one item at a time")


def _seems_to_want_batches(function: Any, items: object) -> bool:
    """Report whether the first parameter is named like several items, or looped over."""
    if isinstance(items, list | tuple) and items and isinstance(items[0], list):  # they are batches
        return False
    is_class = is_callable_class(function)
    function = unwrap_partial(function).__call__ if is_class else function
    try:
        name = list(inspect.signature(function).parameters)[1 if is_class else 0]
    except (TypeError, ValueError, IndexError):
        return False
    is_looped_over = hasattr(function, "__code__") and _loops_over(function, name)
    return is_looped_over or bool(re.fullmatch(r".*batch.*|(?!args|params|options|settings|seconds).*[^siu]s", name))


def _loops_over(function: Any, name: str) -> bool:
    steps = [step for step in dis.get_instructions(function) if step.opname not in _COMPREHENSION_SETUP]
    for before, load, use in zip(steps, steps[1:], steps[2:], strict=False):
        is_given_to_generator = before.opname in ("MAKE_FUNCTION", "SET_FUNCTION_ATTRIBUTE") and (use.opname, use.arg) == ("CALL", 0)
        if load.argval == name and (use.opname == "GET_ITER" or is_given_to_generator):
            return True
    return False
