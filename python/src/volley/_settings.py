# SPDX-License-Identifier: Apache-2.0
"""Sends what a script has changed in its local modules. Tasks import modules anew, and would miss it."""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
import re
import sys
from collections.abc import Container, Iterable, Mapping
from types import FunctionType, ModuleType
from typing import Any

from ._pickling import dumps
from ._process_state import STATES, find_changed_states, replace_state
from ._snapshots import (
    SCALARS,
    Absent,
    Place,
    WatchingLoader,
    changed_before_imports,
    find_changes,
    get_changed_size,
    get_members,
    read_members,
    reloads,
    snapshots,
)
from ._sources import Source, find_early_changes, find_sources
from ._warnings import current_log

# Larger changes to one module are not sent to tasks.
_MAX_MODULE_BYTES = 10_000_000

# In a task: what the settings of the last call have replaced, by place.
_replaced: dict[Place, Any] = {}


class Deferred(functools.partial):  # type: ignore[type-arg]
    """A call that is made when its pickle is loaded."""

    def __reduce__(self) -> Any:
        return self.func, self.args


def find_settings(
    modules: Iterable[str], variables: Mapping[str, object], names: Container[str], skipped: Container[str] = (), is_quick: bool = False
) -> dict[Place, Any]:
    """Return the changes that matter to functions which use these modules, and have these global variables and names in their code."""
    settings: dict[Place, Any] = {}
    copied = {id(value) for value in variables.values() if type(value) not in (*SCALARS, tuple, ModuleType) and not callable(value)}
    sources = find_sources(modules)
    for name, source in sources.items():
        if name in skipped:
            continue
        members, at_import = vars(snapshots[name][name,][0]), snapshots[name][name,][1]
        changes = dict(find_changes(name, is_quick))
        if not isinstance(members.get("__loader__"), WatchingLoader):  # it may have been changed before its snapshot
            # What cannot be sent, such as a lock beside a changed member, is most likely as the import has made it.
            early = {place: value for place, value in find_early_changes(name, source).items() if not _find_obstacle({place: value})}
            changed_before_imports.update(early.keys() - changes.keys())
            changes |= early
            at_import = at_import | source.literals
        sent, obstacles = _choose_sent_changes(changes, source, at_import)
        settings |= sent
        for key, obstacle in obstacles.items():
            if key in names or any(re.search(rf"\b{re.escape(key)}\b", other.in_functions) for other in sources.values()):
                text = f"tasks do not see the changes to {name}.{key}: {obstacle}"
                current_log().warn("module-changes-not-sent", f"{name}.{key}", text, stacklevel=2)
        for key, value in members.items():
            if id(value) in copied:
                settings[name, key] = value  # after `from config import options`, both must still mean one object
            if type(value).__name__ == "Namespace":  # its import parses the command line
                settings = {("sys", "argv"): sys.argv, **settings}
    return settings


def find_process_settings(modules: Iterable[str]) -> dict[Place, Any]:
    """Return the changes to the interpreter, and to the libraries that these modules are or import."""
    packages = {name.partition(".")[0] for name in modules}
    return find_changed_states(packages.union(*(source.imported for source in find_sources(modules).values())))


def _choose_sent_changes(changes: dict[Place, Any], source: Source, at_import: dict[str, Any]) -> tuple[dict[Place, Any], dict[str, str]]:
    """Return the changes to one module that tasks get, and by variable why they lack others.

    They lack nothing where the module sets a variable on first use, since each process makes its own.
    """
    on_first_use = [group for group in source.lazy if any(at_import.get(key) is None for key in group)]
    caches = set().union(*(group for group in on_first_use if not group & source.settable))
    sent = {place: value for place, value in changes.items() if place[1] not in caches}
    if not sent or not _find_obstacle(sent):
        return sent, {}
    obstacles = {}
    for key in dict.fromkeys(place[1] for place in sent):
        obstacles[key] = _find_obstacle({place: value for place, value in sent.items() if place[1] == key})
    unsent = {key for key, obstacle in obstacles.items() if obstacle}
    remade = set().union(*(group for group in on_first_use if group & unsent))
    remade |= {place[1] for place in sent if place[1] in unsent and any(_is_memo(part, source) for part in place[1:])}
    sent = {place: value for place, value in sent.items() if place[1] not in unsent | remade}
    return sent, {key: obstacles[key] for key in sorted(unsent - remade)}


def _is_memo(name: object, source: Source) -> bool:
    """Report whether the module's functions look for keys in a dict of this name, and add them."""
    if type(name) is not str or not name.isidentifier():
        return False
    return all(re.search(pattern, source.in_functions) for pattern in (rf"\bin {name}\b|\b{name}\.get\(", rf"\b{name}\[.*\] = "))


def _find_obstacle(changes: dict[Place, Any]) -> str:
    """Return why changes cannot be sent, or ""."""
    try:
        is_large = any(get_changed_size(place, value) > _MAX_MODULE_BYTES for place, value in changes.items())
        return "they have more than 10 MB" if is_large or len(dumps(changes)) > _MAX_MODULE_BYTES else ""
    except Exception as error:
        return str(error) or type(error).__name__


def attach_settings(value: object, settings: dict[Place, Any], *, is_temporary: bool = False) -> object:
    """Return an object that is unpickled as `value`, and applies the settings: first those that later imports may read."""
    early = {place: new for place, new in settings.items() if place[0] == "sys" or (place in changed_before_imports and not callable(new))}
    first = Deferred(_apply_settings, [Deferred(_undo_settings)], early, is_temporary)
    return Deferred(_apply_settings, [first, value], settings, is_temporary)


def _apply_settings(loaded_before: list[object], settings: dict[Place, Any], is_temporary: bool) -> object:
    for place, new in settings.items():
        with contextlib.suppress(KeyError):  # the script has replaced or deleted its holder too
            (_replaced if is_temporary else {}).setdefault(place, _replace_member(place, new))
    return loaded_before[-1]


def _undo_settings() -> None:
    _apply_settings([None], dict(reversed(_replaced.items())), is_temporary=False)
    _replaced.clear()


def follow_script(path: list[str], reloaded: list[str], environment: dict[str, str]) -> None:
    """Bring a process of an Executor on this machine up to date. The variables that it has stay: calls bring their changes."""
    _undo_settings()
    sys.path[:] = path
    os.environ.update({name: value for name, value in environment.items() if not name.startswith("VOLLEY") and name not in os.environ})
    for name in reloaded[len(reloads) :]:
        if name in sys.modules:
            importlib.reload(sys.modules[name])
    reloads[:] = reloaded


def _replace_member(place: Place, new: Any) -> Any:
    """Return the old value."""
    if place in STATES:
        return replace_state(place, new)
    holder: Any = importlib.import_module(place[0])
    for key in place[1:-1]:
        holder = read_members(holder)[key]
    key = place[-1]
    if type(holder) is FunctionType and key in holder.__code__.co_freevars:
        old = read_members(holder).get(key, Absent)
        dict(zip(holder.__code__.co_freevars, holder.__closure__ or (), strict=True))[key].cell_contents = new
        return old
    members = holder if holder is os.environ else get_members(holder)
    old = members.copy() if key is ... else members.get(key, Absent)
    if key is ...:
        members.clear()
        (members.extend if isinstance(members, list) else members.update)(new)
    elif isinstance(holder, type):
        setattr(holder, key, new)
        if new is Absent:
            delattr(holder, key)
    elif new is Absent:
        members.pop(key, None)
    else:
        members[key] = new
    return old
