# SPDX-License-Identifier: Apache-2.0
"""Sends what a script has changed in its local modules. Tasks import modules anew, and would miss it."""

from __future__ import annotations

import ast
import collections
import contextlib
import functools
import importlib
import os
import re
import sys
import warnings
from collections.abc import Container, Iterable, Mapping
from pathlib import Path
from types import ModuleType
from typing import Any, NamedTuple

from ._pickling import dumps
from ._snapshots import SCALARS, Absent, Place, WatchingLoader, changed_before_imports, find_changes, get_members, reloads, snapshots

_MAX_MODULE_BYTES = 10_000_000
_READS_VARIABLE = r"""(?:(?:environ\[|environ\.get\(|getenv\()["']|oc\.env:)(\w+)"""
# No underscore after the prefix: volley would find it in the runtime, and take every function to read its index and size.
_UNREPORTED = r"TERM|PATH|HOME|LANG|LC_ALL|TZ|USER|LOGNAME|TMPDIR|PYTHONPATH|OMP_NUM_THREADS|VOLLEY.*|.*_VISIBLE_DEVICES"
_TASK_ENVIRONMENT = dict(os.environ)

# In a task: what the settings of the last call have replaced, by place.
_replaced: dict[Place, Any] = {}


class _Source(NamedTuple):
    environment: list[str]  # the environment variables that it reads
    imported: set[str]  # the words of its lines that import
    literals: dict[str, Any]  # the variables that an import leaves at a literal
    lazy: set[str]  # those that a function tests and then sets, which each process must do for itself


class _Deferred(functools.partial):  # type: ignore[type-arg]
    """A call that is made when its pickle is loaded."""

    def __reduce__(self) -> Any:
        return self.func, self.args


def find_settings(modules: Iterable[str], variables: Mapping[str, object], skipped: Container[str] = ()) -> dict[Place, Any]:
    """Return the changes that matter to functions which use these modules and have these global variables."""
    settings: dict[Place, Any] = {}
    for name, value in variables.items():
        if type(value).__name__ in ("Random", "RandomState", "Generator") and "random" in type(value).__module__:
            warnings.warn(f"tasks get copies of `{name}`, which all draw the same numbers: create it in the function", stacklevel=2)
    copied = {id(value) for value in variables.values() if type(value) not in (*SCALARS, tuple, ModuleType) and not callable(value)}
    for name, source in find_sources(modules).items():
        if name in skipped:
            continue
        members, changes = vars(snapshots[name][name,][0]), dict(find_changes(name))
        if not isinstance(members.get("__loader__"), WatchingLoader):  # it may have been changed before its snapshot
            changes |= {(name, key): members[key] for key, old in source.literals.items() if repr(members.get(key, old)) != repr(old)}
            changed_before_imports.update(changes.keys() - dict(find_changes(name)).keys())
        changes = {place: value for place, value in changes.items() if place[1] not in source.lazy}
        try:
            if changes and len(dumps(changes)) > _MAX_MODULE_BYTES:
                raise ValueError("they have more than 10 MB")
            settings |= changes
        except Exception as error:  # a part of them might not make sense alone
            names = ", ".join(sorted({f"{name}.{place[1]}" for place in changes}))
            warnings.warn(f"tasks do not see the changes to {names}: {error}", stacklevel=2)
        for key, value in members.items():
            if id(value) in copied:
                settings[name, key] = value  # after `from config import options`, both must still mean one object
            if type(value).__name__ == "Namespace":  # its import parses the command line
                settings = {("sys", "argv"): sys.argv, **settings}
    return settings


def attach_settings(value: object, settings: dict[Place, Any], *, is_temporary: bool = False) -> object:
    """Return an object that is unpickled as `value`, and applies the settings: first those that later imports may read."""
    early = {place: new for place, new in settings.items() if place[0] == "sys" or (place in changed_before_imports and not callable(new))}
    first = _Deferred(_apply_settings, [_Deferred(_undo_settings)], early, is_temporary)
    return _Deferred(_apply_settings, [first, value], settings, is_temporary)


def _apply_settings(loaded_before: list[object], settings: dict[Place, Any], is_temporary: bool) -> object:
    for place, new in settings.items():
        with contextlib.suppress(KeyError):  # the script has replaced or deleted its holder too
            (_replaced if is_temporary else {}).setdefault(place, _replace_member(place, new))
    return loaded_before[-1]


def _undo_settings() -> None:
    _apply_settings([None], dict(reversed(_replaced.items())), is_temporary=False)
    _replaced.clear()


def follow_script(path: list[str], reloaded: list[str], environment: dict[str, str]) -> None:
    """Bring a process of an Executor on this machine up to date. Variables of the task itself stay."""
    _undo_settings()
    sys.path[:] = path
    os.environ.update({name: value for name, value in environment.items() if not name.startswith("VOLLEY")} | _TASK_ENVIRONMENT)
    for name in reloaded[len(reloads) :]:
        if name in sys.modules:
            importlib.reload(sys.modules[name])
    reloads[:] = reloaded


def _replace_member(place: Place, new: Any) -> Any:
    """Return the old value."""
    holder: Any = importlib.import_module(place[0])
    for key in place[1:-1]:
        holder = get_members(holder)[key]
    key, members = place[-1], get_members(holder)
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


def warn_of_environment(text: str, modules: Iterable[str], keys: Mapping[str, Any]) -> None:
    """Name the script's environment variables that a text or these modules read. They may be secrets, so none is sent unasked."""
    read = set(re.findall(_READS_VARIABLE, text)).union(*(source.environment for source in find_sources(modules).values()))
    given = re.findall(r"\w+", repr([keys.get(key) for key in ("env", "passEnv", "secrets")]))
    missing = sorted({name for name in read if name in os.environ and name not in given and not re.fullmatch(_UNREPORTED, name)})
    if missing:
        warnings.warn(f"tasks do not get the script's environment: give passEnv={missing}, or secrets= for a key", stacklevel=2)


def find_sources(modules: Iterable[str]) -> dict[str, _Source]:
    """Return the local modules among these, and those that they may import."""
    words = {word for name in modules for word in name.split(".")}
    found: dict[str, _Source] = {}
    while names := [name for name in snapshots.keys() - found.keys() if name in sys.modules and words.issuperset(name.split("."))]:
        for name in names:
            found[name] = _parse_source(snapshots[name][name,][0].__file__, len(reloads))
            words |= found[name].imported
    return dict(sorted(found.items()))


@functools.lru_cache(4096)
def _parse_source(file: str, reload_count: int) -> _Source:
    try:
        tree = ast.parse(Path(file).read_bytes())
    except (OSError, SyntaxError):  # edited since
        tree = ast.parse("")
    text, lazy = ast.unparse(tree), set()
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]:
        declared = {name for node in function.body if isinstance(node, ast.Global) for name in node.names}
        tests = [ast.unparse(node.test) for node in ast.walk(function) if declared and isinstance(node, ast.If)]
        if declared.intersection(re.findall(r"\w+", " ".join(tests))):
            lazy |= declared
        function.body = []  # leaves what an import runs
    imported = {word for line in text.splitlines() if "import" in line for word in re.findall(r"\w+", line)}
    return _Source(re.findall(_READS_VARIABLE, text), imported, _find_literals(tree), lazy)


def _find_literals(tree: ast.Module) -> dict[str, Any]:
    uses = collections.Counter((node.id, type(node.ctx)) for node in ast.walk(tree) if isinstance(node, ast.Name))
    literals: dict[str, Any] = {}
    for statement in tree.body:
        match statement:
            case ast.ImportFrom(names=[ast.alias("*")]):  # may override any of them
                literals.clear()
            case ast.Assign([ast.Name(name)], literal) | ast.AnnAssign(ast.Name(name), _, ast.expr() as literal):
                with contextlib.suppress(ValueError):
                    value = ast.literal_eval(literal)
                    may_be_registry = isinstance(value, dict | list | set) and (not value or uses[name, ast.Load])
                    if uses[name, ast.Store] == 1 and not may_be_registry:
                        literals[name] = value
    return literals
