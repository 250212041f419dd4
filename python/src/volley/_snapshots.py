# SPDX-License-Identifier: Apache-2.0
"""Remembers the variables of local modules as their import left them.

What differs later is the script's doing. The rest, such as a device or a path beside __file__, a task works out for itself.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import operator
import pickle
import re
import sys
import zlib
from collections.abc import Iterator
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import FrameType, FunctionType, ModuleType
from typing import Any

from ._generators import is_generator, watch_seed
from ._lazy_imports import is_resolved_from

# A module's name, then attributes and keys. A final ... stands for all members of a list or set.
Place = tuple[Any, ...]

SCALARS = (str, bytes, int, float, bool, type(None))
# Values that lie deeper, or in a larger container, are only compared by identity.
_MAX_DEPTH, _MAX_MEMBERS = 8, 1000
# Types of libraries that often hold settings. Others are not pickled: that could run any code at each import.
_PICKLED_TYPES = (
    "ndarray", "Tensor", "DataFrame", "Series", "deque", "bytearray", "DictConfig", "ListConfig", "ConfigDict", "ConfigParser",
)  # fmt: skip
# A larger value is not compared at all, or not for each import and each call of an Executor.
_MAX_PICKLED_BYTES, _MAX_QUICK_BYTES = 1_000_000_000, 1_000_000

# By module and place: an object, and a copy of its members.
snapshots: dict[str, dict[Place, tuple[Any, Any]]] = {}
changed_before_imports: set[Place] = set()
reloads: list[str] = []
# By module and place: the objects whose members cannot be listed.
_pickled: dict[str, dict[Place, _OpaqueValue]] = {}
# The file and line of the script that has imported volley.
first_watched_at: list[Any] = []


class Absent:
    """The value of a member that was deleted."""


class _OpaqueValue:
    """An object whose changes show in the size and checksum of its pickle."""

    def __init__(self, value: Any) -> None:
        self.value, self.size, self._checksum = value, 0, 0
        self._measure()
        self._at_import = self.size, self._checksum

    def has_changed(self, is_quick: bool) -> bool:
        if not is_quick or self.size <= _MAX_QUICK_BYTES:
            self._measure()
        return (self.size, self._checksum) != self._at_import

    def write(self, part: bytes) -> None:
        data = pickle.PickleBuffer(part).raw()
        self.size, self._checksum = self.size + len(data), zlib.crc32(data, self._checksum)
        if self.size > _MAX_PICKLED_BYTES:
            raise OverflowError

    def _measure(self) -> None:
        self.size = self._checksum = 0
        value, kind, pickler = self.value, type(self.value).__name__, pickle.Pickler(self, protocol=5)
        with contextlib.suppress(Exception):  # then the part before the error is compared
            if kind in ("DataFrame", "Series"):
                if not type(value).__module__.startswith("pandas"):  # it may stand for a query
                    return
                pickler.fast = True  # keeps no table of all its strings
                columns = value.items() if kind == "DataFrame" else [(value.name, value)]
                for name, column in [(None, value.index), *columns]:  # mere reading rearranges the blocks and caches of the whole
                    has_zone = hasattr(column.dtype, "tz")  # to_numpy would make an object of each time
                    pickler.dump((name, str(column.dtype), (column.values if has_zone else column.to_numpy()).copy()))
            elif kind not in ("ndarray", "Tensor") or (value.nbytes <= _MAX_PICKLED_BYTES and not _is_mapped(value)):
                pickler.dump(value)


def _is_mapped(array: Any) -> bool:
    return array is not None and (type(array).__name__ == "mmap" or _is_mapped(getattr(array, "base", None)))


def is_local(file: str | None) -> bool:
    return bool(file and file.endswith(".py") and not re.search(r"/(python3\.\d+t?|(site|dist)-packages)/|/volley(_launcher)?/_", file))


def get_members(holder: Any) -> Any:
    return holder if isinstance(holder, dict | list | set) else vars(holder)


def read_members(holder: Any) -> Any:
    """Run no code of a dict's subclass: it may load its values on demand."""
    if type(holder) is FunctionType:
        members = dict(vars(holder))
        for name, cell in zip(holder.__code__.co_freevars, holder.__closure__ or (), strict=True):
            with contextlib.suppress(ValueError):  # it has no value yet
                members[name] = cell.cell_contents
        return members
    return dict(dict.items(holder)) if isinstance(holder, dict) and type(holder) is not dict else get_members(holder)


def _take_snapshot(name: str, module: ModuleType) -> None:
    found, pickled, seen = {}, {}, set()
    pending: list[tuple[Place, Any]] = [((name,), module)]
    in_functions: list[tuple[Place, Any]] = []  # last, so that an object gets a place that can be sent if it has one
    for place, holder in itertools.chain(pending, in_functions):
        pending = in_functions if type(holder) is FunctionType else pending
        members = read_members(holder)
        copy = list(members) if isinstance(members, list | set) else dict(members)
        found[place] = holder, copy
        if holder is module or (len(place) < _MAX_DEPTH and len(copy) <= _MAX_MEMBERS and isinstance(copy, dict)):
            for key, value in dict(copy).items():
                if id(value) not in seen and not (type(key) is str and key.startswith("__")) and _holds_settings(value, name):
                    seen.add(id(value))
                    (in_functions if type(value) is FunctionType else pending).append(((*place, key), value))
                elif _is_opaque(value, name) and not (pending is in_functions and id(value) in seen):
                    seen.add(id(value))
                    pickled[(*place, key)] = _OpaqueValue(value)
    snapshots[name], _pickled[name] = found, pickled


def _is_opaque(value: object, module: str) -> bool:
    kind = type(value)
    has_slots = kind.__dictoffset__ == 0 and (kind.__module__ == module or kind.__module__ in snapshots)
    return has_slots or kind.__name__ in _PICKLED_TYPES or is_generator(value)


def _holds_settings(value: Any, module: str) -> bool:
    kind = type(value)  # isinstance would wake a lazy proxy
    if issubclass(kind, type):
        return bool(value.__module__ == module)
    if kind is FunctionType:
        return bool(value.__module__ == module or value.__closure__) and is_local(value.__code__.co_filename)
    is_own = kind.__module__ in snapshots or kind.__module__ == module or kind.__name__ in ("Namespace", "SimpleNamespace")
    return issubclass(kind, dict | list | set) or (is_own and kind.__dictoffset__ != 0)


def read_place(place: Place) -> Any:
    """Return Absent if nothing is there, or the module is not imported."""
    try:
        return functools.reduce(lambda holder, key: read_members(holder)[key], place[1:], sys.modules[place[0]])
    except (KeyError, TypeError):
        return Absent


def list_generators(module: str) -> list[Place]:
    """Return the places of the random generators that a module has now."""
    places = [*_pickled[module], *(place for place, value in find_changes(module) if is_generator(value))]
    return [place for place in dict.fromkeys(places) if is_generator(read_place(place))]


def list_members(place: Place) -> Iterator[tuple[Place, Any]]:
    """Yield the value at a place, in the pieces that `find_changes` would."""
    holder, members = snapshots[place[0]].get(place, (None, None))
    if holder is not read_place(place) or members is None:
        yield place, read_place(place)
    elif isinstance(members, list):
        yield (*place, ...), holder.copy()
    else:
        for key, value in read_members(holder).items():
            if not callable(value) and not (type(key) is str and key.startswith("__")):
                yield from list_members((*place, key))


def get_changed_size(place: Place, value: object) -> int:
    """Return the bytes of a value that find_changes has pickled, or 0."""
    opaque = _pickled[place[0]].get(place)
    return opaque.size if opaque and opaque.value is value else 0


def find_changes(module: str, is_quick: bool = True) -> Iterator[tuple[Place, Any]]:
    """With `is_quick`, large arrays and tables count as they did at their last comparison."""
    for place, opaque in _pickled[module].items():
        if opaque.has_changed(is_quick):
            yield place, opaque.value
    for place, (holder, before) in snapshots[module].items():
        now = read_members(holder)
        if isinstance(before, list):
            if len(now) != len(before) or any(map(operator.is_not, now, before)):
                yield (*place, ...), now.copy()
        elif len(now) != len(before) or any(map(operator.is_not, now.values(), before.values())) or now.keys() != before.keys():
            for key, value in {**dict.fromkeys(before, Absent), **now}.items():
                old = before.get(key, Absent)
                is_same = value is old or (type(value) is type(old) and type(old) in SCALARS and value == old)
                is_incidental = (type(value) is ModuleType and old is Absent) or (str(key)[:2] == "__" and type(value) is not FunctionType)
                if not is_same and not is_incidental and not is_resolved_from(old, value):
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
        watch_seed()
        sys.meta_path.insert(sys.meta_path.index(PathFinder), WatchingLoader)
        frame: FrameType | None = sys._getframe()
        while frame and frame.f_globals.get("__name__") != "__main__":
            frame = frame.f_back
        first_watched_at[:] = [frame.f_code.co_filename, frame.f_lineno] if frame else []
    for name, module in sys.modules.copy().items():
        is_new = type(module) is ModuleType and name not in snapshots and not name.startswith("__")
        if is_new and is_local(vars(module).get("__file__")) and not getattr(module.__spec__, "_initializing", False):
            _take_snapshot(name, module)
