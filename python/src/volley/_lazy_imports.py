# SPDX-License-Identifier: Apache-2.0
"""Carries out the `lazy import` statements of Python 3.15 whose names a function uses, since a placeholder cannot be sent."""

from __future__ import annotations

import contextlib
import functools
import sys
import types
from typing import Any

from ._nested_submodules import list_names

_PLACEHOLDER_TYPE = getattr(types, "LazyImportType", None)


def is_resolved_from(old: Any, new: object) -> bool:
    """Report whether a member of a module has changed only because it was used for the first time."""
    with contextlib.suppress(ImportError):  # the script has replaced what it cannot import
        return type(old) is _PLACEHOLDER_TYPE and old.resolve() is new
    return False


def resolve_lazy_imports(function: types.FunctionType, used_globals: dict[str, Any]) -> bool:
    """Do what a first call of the function would. Report whether anything was imported, which outdates `used_globals`."""
    modules_before = len(sys.modules)
    placeholders = [name for name, value in used_globals.items() if type(value) is _PLACEHOLDER_TYPE]
    for name in placeholders:
        function.__globals__[name] = function.__globals__[name].resolve()
    for name in used_globals:
        value = function.__globals__[name]
        if isinstance(value, types.ModuleType):
            _resolve_submodules(value, function.__code__)
    return bool(placeholders) or len(sys.modules) > modules_before


def _resolve_submodules(package: types.ModuleType, code: types.CodeType) -> None:
    """After `lazy import a.b`, the package imports b only when it is asked for that attribute."""
    prefix = package.__name__ + "."
    for module in sorted(name for name in getattr(sys, "lazy_modules", set()).copy() if name.startswith(prefix)):
        path = module.removeprefix(prefix).split(".")
        if list_names(code).issuperset(path):
            with contextlib.suppress(AttributeError):
                functools.reduce(getattr, path, package)
