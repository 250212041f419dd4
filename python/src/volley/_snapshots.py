# SPDX-License-Identifier: Apache-2.0
"""Remembers the variables of local modules as their import left them.

What differs later is the script's doing. The rest, such as a device or a path beside __file__, a task works out for itself.
"""

from __future__ import annotations

import operator
import re
import sys
from collections.abc import Iterator
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FunctionType, ModuleType
from typing import Any

# A module's name, then attributes and keys. A final ... stands for all members of a list or set.
Place = tuple[Any, ...]

SCALARS = (str, bytes, int, float, bool, type(None))
# Values that lie deeper, or in a larger container, are only compared by identity.
_MAX_DEPTH, _MAX_MEMBERS = 8, 1000

# By module and place: an object, and a copy of its members.
snapshots: dict[str, dict[Place, tuple[Any, Any]]] = {}
changed_before_imports: set[Place] = set()
reloads: list[str] = []


class Absent:
    """The value of a member that was deleted."""


def _is_local(file: str | None) -> bool:
    return bool(file and file.endswith(".py") and not re.search(r"/(python3\.\d+t?|(site|dist)-packages)/|/volley(_launcher)?/_", file))


def get_members(holder: Any) -> Any:
    return holder if isinstance(holder, dict | list | set) else vars(holder)


def _read_members(holder: Any) -> Any:
    """Run no code of a dict's subclass: it may load its values on demand."""
    return dict(dict.items(holder)) if isinstance(holder, dict) and type(holder) is not dict else get_members(holder)


def _take_snapshot(name: str, module: ModuleType) -> None:
    found, seen = {}, set()
    pending: list[tuple[Place, Any]] = [((name,), module)]
    for place, holder in pending:
        members = _read_members(holder)
        copy = list(members) if isinstance(members, list | set) else dict(members)
        found[place] = holder, copy
        if holder is module or (len(place) < _MAX_DEPTH and len(copy) <= _MAX_MEMBERS and isinstance(copy, dict)):
            for key, value in dict(copy).items():
                if id(value) not in seen and not str(key).startswith("__") and _holds_settings(value, name):
                    seen.add(id(value))
                    pending.append(((*place, key), value))
    snapshots[name] = found


def _holds_settings(value: Any, module: str) -> bool:
    kind = type(value)  # isinstance would wake a lazy proxy
    if issubclass(kind, type):
        return bool(value.__module__ == module)
    is_own = kind.__module__ in snapshots or kind.__module__ == module or kind.__name__ in ("Namespace", "SimpleNamespace")
    return issubclass(kind, dict | list | set) or (is_own and kind.__dictoffset__ != 0)


def find_changes(module: str) -> Iterator[tuple[Place, Any]]:
    for place, (holder, before) in snapshots[module].items():
        now = _read_members(holder)
        if isinstance(before, list):
            if len(now) != len(before) or any(map(operator.is_not, now, before)):
                yield (*place, ...), now.copy()
        elif len(now) != len(before) or any(map(operator.is_not, now.values(), before.values())) or now.keys() != before.keys():
            for key, value in {**dict.fromkeys(before, Absent), **now}.items():
                old = before.get(key, Absent)
                is_same = value is old or (type(value) is type(old) and type(old) in SCALARS and value == old)
                is_incidental = (type(value) is ModuleType and old is Absent) or (str(key)[:2] == "__" and type(value) is not FunctionType)
                if not is_same and not is_incidental:
                    yield (*place, key), value


class WatchingLoader(SourceFileLoader):
    """Loads a local module as usual, and then takes its snapshot. The class is its own finder."""

    _depth = 0

    @classmethod
    def find_spec(cls, name: str, path: Any = None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target)
        if spec and type(spec.loader) is SourceFileLoader and _is_local(spec.origin):
            spec.loader = cls(name, spec.loader.path)
        return spec

    def exec_module(self, module: ModuleType) -> None:
        if self.name in snapshots:
            reloads.append(self.name)
        if not WatchingLoader._depth:
            changed_before_imports.update(place for name in list(snapshots) for place, _ in find_changes(name))
        WatchingLoader._depth += 1
        try:
            super().exec_module(module)
        finally:
            WatchingLoader._depth -= 1
        _take_snapshot(self.name, module)


def watch_modules() -> None:
    """Take snapshots of the local modules that have none, and of those to come."""
    if WatchingLoader not in sys.meta_path and PathFinder in sys.meta_path:
        sys.meta_path.insert(sys.meta_path.index(PathFinder), WatchingLoader)
    for name, module in sys.modules.copy().items():
        is_new = type(module) is ModuleType and name not in snapshots and not name.startswith("__")
        if is_new and _is_local(vars(module).get("__file__")) and not getattr(module.__spec__, "_initializing", False):
            _take_snapshot(name, module)
