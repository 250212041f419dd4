# SPDX-License-Identifier: Apache-2.0
"""Finds the settings of local modules that a script has changed. Tasks import modules anew, and so miss the change."""

from __future__ import annotations

import ast
import collections
import contextlib
import functools
import os
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from types import ModuleType


def find_changed_settings(used_modules: Collection[str], roots: Collection[str]) -> Iterator[str]:
    """Yield names such as config.RATE. If one local module is used, all count: it may import the others."""
    folders = [os.path.realpath(root) for root in roots]
    local = {}
    for name, module in sys.modules.copy().items():
        file = vars(module).get("__file__") if type(module) is ModuleType else None
        if file and name != "__main__" and any(file.startswith(f"{folder}/{name.replace('.', '/')}") for folder in folders):
            local[name] = vars(module)
    if local.keys().isdisjoint(used_modules):
        return
    for name, variables in local.items():
        with contextlib.suppress(Exception):  # it has no source, or a value that cannot be compared
            for key, value in _parse_settings(Path(variables["__file__"]).read_bytes()).items():
                if variables.get(key, value) != value:
                    yield f"{name}.{key}"


@functools.lru_cache(1024)
def _parse_settings(source: bytes) -> dict[str, object]:
    """Return the public variables that a module sets once, to a literal."""
    tree = ast.parse(source)
    uses = collections.Counter((node.id, type(node.ctx)) for node in ast.walk(tree) if isinstance(node, ast.Name))
    settings: dict[str, object] = {}
    for statement in tree.body:
        match statement:
            case ast.ImportFrom(names=[ast.alias("*")]):  # may override any of them
                settings.clear()
            case ast.Assign([ast.Name(name)], literal) | ast.AnnAssign(ast.Name(name), _, ast.expr() as literal):
                with contextlib.suppress(ValueError):
                    value = ast.literal_eval(literal)
                    may_be_registry = isinstance(value, dict | list | set) and (not value or uses[name, ast.Load])
                    if uses[name, ast.Store] == 1 and not name.startswith("_") and not may_be_registry:
                        settings[name] = value
    return settings
