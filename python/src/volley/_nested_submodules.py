# SPDX-License-Identifier: Apache-2.0
"""Finds the submodules, such as urllib.request, that a function uses in a comprehension, a lambda or an inner function.

A task that imports a package lacks its submodules. cloudpickle sends them along, but only looks at the outermost code.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any


def add_nested_submodules(function: FunctionType, slots: dict[str, Any]) -> None:
    """`slots` is the state that cloudpickle has made for the function."""
    names = list_names(function.__code__)
    if names.issubset(function.__code__.co_names):
        return
    values = list(slots["__globals__"].values())
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # not assigned yet
            values.append(cell.cell_contents)
    sent = slots["_cloudpickle_submodules"]
    for package in [value for value in values if isinstance(value, ModuleType) and getattr(value, "__package__", None)]:
        sent += [module for module in _find_submodules(package.__name__, sorted(names)) if module not in sent]


def list_names(code: CodeType) -> set[str]:
    """Return the globals and attributes that some code or the code in it uses."""
    return set(code.co_names).union(*(list_names(inner) for inner in code.co_consts if isinstance(inner, CodeType)))


def _find_submodules(package: str, names: list[str]) -> Iterator[ModuleType]:
    """Yield the imported modules below a package whose paths consist of these names."""
    for name in names:
        module = sys.modules.get(f"{package}.{name}")
        if isinstance(module, ModuleType):
            yield module
            yield from _find_submodules(f"{package}.{name}", names)
