# SPDX-License-Identifier: Apache-2.0
"""Remembers the variables of local modules as their import left them.

What differs later is the script's doing. The rest, such as a device or a path beside __file__, a task works out for itself.
"""

from __future__ import annotations

import operator
import pickle
import re
import sys
from collections.abc import Iterator
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FrameType, FunctionType, ModuleType, SimpleNamespace
from typing import Any

# A module's name, then attributes and keys. A final ... stands for all members of a list or set.
Place = tuple[Any, ...]

SCALARS = (str, bytes, int, float, bool, type(None))
# Values that lie deeper, or in a larger container, are only compared by identity.
_MAX_DEPTH, _MAX_MEMBERS = 8, 1000
# Types of libraries that often hold settings. Others are not pickled: that could run any code at each import.
_PICKLED_TYPES = ("ndarray", "deque", "bytearray", "DictConfig", "ListConfig", "ConfigDict", "ConfigParser")
_MAX_PICKLED_BYTES = 100_000

# By module and place: an object, and a copy of its members.
snapshots: dict[str, dict[Place, tuple[Any, Any]]] = {}
changed_before_imports: set[Place] = set()
reloads: list[str] = []
# By module and place: an object whose members cannot be listed, and its pickle.
_pickled: dict[str, dict[Place, tuple[Any, bytes]]] = {}
# The file and line of the script that has imported volley.
first_watched_at: list[Any] = []


class Absent:
    """The value of a member that was deleted."""


def is_local(file: str | None) -> bool:
    return bool(file and file.endswith(".py") and not re.search(r"/(python3\.\d+t?|(site|dist)-packages)/|/volley(_launcher)?/_", file))


def get_members(holder: Any) -> Any:
    return holder if isinstance(holder, dict | list | set) else vars(holder)


def _read_members(holder: Any) -> Any:
    """Run no code of a dict's subclass: it may load its values on demand."""
    return dict(dict.items(holder)) if isinstance(holder, dict) and type(holder) is not dict else get_members(holder)


def _take_snapshot(name: str, module: ModuleType) -> None:
    found, pickled, seen = {}, {}, set()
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
                elif data := _pickle_opaque_value(value, name):
                    pickled[(*place, key)] = value, data
    snapshots[name], _pickled[name] = found, pickled


def _pickle_opaque_value(value: Any, module: str) -> bytes:
    """Return nothing unless it is small, and of _PICKLED_TYPES or a local class with slots."""
    kind = type(value)
    has_slots = kind.__dictoffset__ == 0 and (kind.__module__ == module or kind.__module__ in snapshots)
    if not has_slots and kind.__name__ not in _PICKLED_TYPES:
        return b""
    parts: list[bytes] = []

    def write_part(part: bytes) -> None:
        if sum(map(len, parts)) + memoryview(part).nbytes > _MAX_PICKLED_BYTES:
            raise OverflowError
        parts.append(bytes(part))

    try:
        if kind.__name__ != "ndarray" or value.nbytes <= _MAX_PICKLED_BYTES:  # a mapped file is not read
            pickle.dump(value, SimpleNamespace(write=write_part), protocol=5)
    except Exception:
        return b""
    return b"".join(parts)


def _holds_settings(value: Any, module: str) -> bool:
    kind = type(value)  # isinstance would wake a lazy proxy
    if issubclass(kind, type):
        return bool(value.__module__ == module)
    is_own = kind.__module__ in snapshots or kind.__module__ == module or kind.__name__ in ("Namespace", "SimpleNamespace")
    return issubclass(kind, dict | list | set) or (is_own and kind.__dictoffset__ != 0)


def find_changes(module: str) -> Iterator[tuple[Place, Any]]:
    for place, (value, data) in _pickled[module].items():
        if _pickle_opaque_value(value, module) != data:
            yield place, value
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
        if spec and type(spec.loader) is SourceFileLoader and is_local(spec.origin):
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
        frame: FrameType | None = sys._getframe()
        while frame and frame.f_globals.get("__name__") != "__main__":
            frame = frame.f_back
        first_watched_at[:] = [frame.f_code.co_filename, frame.f_lineno] if frame else []
    for name, module in sys.modules.copy().items():
        is_new = type(module) is ModuleType and name not in snapshots and not name.startswith("__")
        if is_new and is_local(vars(module).get("__file__")) and not getattr(module.__spec__, "_initializing", False):
            _take_snapshot(name, module)
