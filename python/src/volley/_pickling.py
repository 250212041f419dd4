# SPDX-License-Identifier: Apache-2.0
"""How functions, values and exceptions travel between a script and its tasks."""

from __future__ import annotations

import base64
import builtins
import functools
import inspect
import io
import json
import linecache
import marshal
import math
import os
import pickle
import posix
import sys
import weakref
from types import BuiltinMethodType, CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, ClassVar

import cloudpickle

from ._errors import VolleyError
from ._generators import is_generator
from ._lazy_imports import resolve_lazy_imports
from ._moved_names import CURRENT_MODULES
from ._nested_submodules import add_nested_submodules
from ._project_paths import PathId, from_path_id, to_path_id
from ._stable_pickles import reduce_stably

# The classes of a script, by names that are the same in its next run. Values refer to them by those.
Classes = dict[str, type]

_MAX_JSON_DEPTH = 32
_MAX_EXACT_INTEGER = 2**53

_sent_classes: weakref.WeakSet[type] = weakref.WeakSet()


class RemoteTraceback(Exception):
    """The `__cause__` of an exception from a task, with its traceback there."""


class RemoteError(VolleyError):
    """Stands for an exception that could not travel whole, or for the end of the process that ran a call."""


@functools.lru_cache(1024)
def read_source(code: CodeType, filename: str) -> tuple[list[str], int]:
    """Return the lines of a function and the number of the first. Equal code may be in several files."""
    try:
        return inspect.getsourcelines(code)
    except Exception:  # typed at a prompt, generated, or edited since
        return [], 1


def _restore_code(data: bytes, lines: list[str], first: int) -> Any:
    code = marshal.loads(data)
    # The worker observes os.path.exists, and any edit of the script would then run the tasks again.
    if lines and not posix.access(code.co_filename, os.F_OK):
        known = linecache.getlines(code.co_filename)
        known += ["\n"] * (first - len(known))
        known[first - 1 : first - 1 + len(lines)] = lines
        linecache.cache[code.co_filename] = (0, None, known, code.co_filename)
    return code


def _restore_cached_function(function: Any, parameters: dict[str, Any]) -> Any:
    return functools.lru_cache(**parameters)(function)


def _restore_exception(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """Leave out the class's own __init__, which seldom takes the `args` that it has made."""
    error = kind.__new__(kind, *args)
    base: Any = next(base for base in kind.__mro__ if getattr(builtins, base.__name__, None) is base)
    base.__init__(error, *args)
    return error


class Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Adds to cloudpickle the source lines for tracebacks, the caches of functools, and values that it would change."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, CodeType):
            return _restore_code, (marshal.dumps(value), *read_source(value, value.co_filename))
        if isinstance(value, functools._lru_cache_wrapper) and super().reducer_override(value.__wrapped__) is not NotImplemented:
            is_importable = value.__module__ != "__main__" and "<" not in value.__wrapped__.__qualname__
            return NotImplemented if is_importable else (_restore_cached_function, (value.__wrapped__, value.cache_parameters()))
        if isinstance(value, functools.cached_property):  # has a lock before Python 3.12
            return type(value), (value.func,), {"attrname": value.attrname}
        if isinstance(value, BaseException) and isinstance(type(value).__init__, FunctionType) and not getattr(value, "__slots__", ()):
            reduced = value.__reduce__()
            return (_restore_exception, reduced[:2], *reduced[2:]) if isinstance(value.__reduce__, BuiltinMethodType) else NotImplemented
        if isinstance(value, MethodType | BuiltinMethodType):
            name = getattr(value, "__name__", "")
            for module in map(sys.modules.get, ("random", "numpy.random")):  # a copy would repeat its numbers, and ignore seed()
                owner = getattr(vars(module).get(name), "__self__", None) if module else None
                if owner is not None and owner is value.__self__:
                    return getattr, (module, name)
        if isinstance(value, ModuleType) and type(value) is not ModuleType and sys.modules.get(value.__name__) is value:
            return cloudpickle.cloudpickle.subimport, (value.__name__,)  # such as torch.backends.cudnn
        if isinstance(value, type):
            _sent_classes.add(value)
        stable = reduce_stably(value)
        reduced = super().reducer_override(value) if stable is NotImplemented else stable
        if isinstance(value, FunctionType) and reduced is not NotImplemented:
            has_imported = resolve_lazy_imports(value, reduced[2][1]["__globals__"])
            if has_imported:
                reduced = super().reducer_override(value)
            add_nested_submodules(value, reduced[2][1])
        return reduced


class Uses(Pickler):
    """The modules and global variables that a value may use. A Survey would take too long for each call of an Executor."""

    def __init__(self, value: object) -> None:
        super().__init__(SimpleNamespace(write=id))
        self.modules: set[str] = set()
        self.variables: dict[str, object] = {}
        self.generators: list[Any] = []
        self.lines: list[str] = []
        """The source of the functions that are sent."""
        self.dump(value)

    def reducer_override(self, value: Any) -> Any:
        reduced = super().reducer_override(value)
        if isinstance(value, CodeType | ModuleType):
            self.modules.update(value.co_names if isinstance(value, CodeType) else [value.__name__])
        elif isinstance(value, FunctionType) and reduced is not NotImplemented:
            self.variables |= reduced[2][1]["__globals__"]
            self.lines += read_source(value.__code__, value.__code__.co_filename)[0]
        elif is_generator(value):
            self.generators.append(value)
        elif callable(value):
            self.modules.add(getattr(value, "__module__", None) or "")
        return reduced


class _ValuePickler(Pickler):
    class_names: dict[int, str]

    def persistent_id(self, value: object) -> str | None:
        return self.class_names.get(id(value))


class _NodePickler(Pickler):
    project: str

    def persistent_id(self, value: object) -> PathId | None:
        return to_path_id(self.project, value)


class _ValueUnpickler(pickle.Unpickler):
    classes: Classes

    def persistent_load(self, name: str) -> type:
        return self.classes[name]

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(CURRENT_MODULES.get((module, name), module), name)
        if (module, name) == ("cloudpickle.cloudpickle", "_class_setstate"):  # would give the script's class the task's globals
            return lambda kind, state: kind if kind in _sent_classes else found(kind, state)
        return found


class TaskUnpickler(pickle.Unpickler):
    """Puts the script's classes and functions into __main__, where pickle, torch.save and multiprocessing look for them."""

    state_setters: tuple[str, ...] = ("_class_setstate", "_function_setstate")

    def __init__(self, data: bytes, main_globals: dict[str, Any] | None = None) -> None:
        super().__init__(io.BytesIO(data))
        self._main_globals = main_globals or vars(sys.modules["__main__"])

    def persistent_load(self, path_id: PathId) -> Any:
        return from_path_id(path_id)

    def find_class(self, module: str, name: str) -> Any:
        found, main_globals = super().find_class(module, name), self._main_globals

        def set_state(value: Any, state: Any) -> None:
            found(value, state)
            if value.__module__ == "__main__" and value.__qualname__.isidentifier():
                main_globals[value.__qualname__] = value

        return set_state if module == "cloudpickle.cloudpickle" and name in self.state_setters else found


class CallUnpickler(TaskUnpickler):
    """Gives the functions of all calls of an Executor one set of globals, as the standard executors have."""

    # No functions: a spawned process cannot load those of a call, and its Pool would then wait forever.
    state_setters = ("_class_setstate",)
    script_globals: ClassVar[dict[str, Any]] = {"__name__": "__main__"}
    initialized: ClassVar[set[str]] = set()
    """The globals that the initializer has used. Calls do not replace them with the script's values."""

    def find_class(self, module: str, name: str) -> Any:
        found = super().find_class(module, name)

        def set_state(function: Any, state: Any) -> None:
            for key in self.initialized if function.__globals__ is self.script_globals else ():
                state[1]["__globals__"].pop(key, None)
            found(function, state)

        if (module, name) == ("cloudpickle.cloudpickle", "_make_function"):
            return lambda code, base, *rest: found(code, self.script_globals if base.get("__name__") == "__main__" else base, *rest)
        return set_state if (module, name) == ("cloudpickle.cloudpickle", "_function_setstate") else found


def dumps(value: object, classes: Classes | None = None) -> bytes:
    file = io.BytesIO()
    pickler = _ValuePickler(file) if classes else Pickler(file)
    pickler.class_names = {id(kind): name for name, kind in (classes or {}).items()}
    pickler.dump(value)
    return file.getvalue()


def dumps_for_node(value: object) -> bytes:
    """Return a pickle for a TaskUnpickler, which moves the paths that lead into the current folder."""
    file = io.BytesIO()
    pickler = _NodePickler(file)
    pickler.project = os.getcwd()
    pickler.dump(value)
    return file.getvalue()


def loads(data: bytes, classes: Classes | None = None) -> Any:
    unpickler = _ValueUnpickler(io.BytesIO(data))
    unpickler.classes = classes or {}
    return unpickler.load()


def is_plain(value: Any, texts: list[str], depth: int = 0) -> bool:
    """Report whether JSON gives a value back as it is, and add its texts, other than keys, to `texts`."""
    kind = type(value)
    if kind is str:
        texts.append(value)
        return bool(value.isascii() or value.encode(errors="replace").decode() == value)
    if kind is int:
        return bool(abs(value) <= _MAX_EXACT_INTEGER)
    if kind is dict and depth < _MAX_JSON_DEPTH:
        for key, member in value.items():
            if type(key) is not str or not key.isprintable() or not is_plain(member, texts, depth + 1):
                return False
        return True
    if kind is list and depth < _MAX_JSON_DEPTH:
        return all(is_plain(member, texts, depth + 1) for member in value)
    return value is None or kind is bool or (kind is float and math.isfinite(value))


def to_pickled_row(column: str, value: object, classes: Classes) -> str:
    """Return a record or row for a value that is not plain. An export reads the pickle, and shows the value in `column`."""
    return f'{{"{column}Pickle":"{base64.b64encode(dumps(value, classes)).decode()}"}}'


def _make_plain_encoder() -> Any:
    """json.dumps makes one for each call, which takes longer than a small value does."""
    encoder: Any = json.encoder
    if encoder.c_make_encoder is None:
        return lambda value, _: [json.dumps(value)]
    return encoder.c_make_encoder(None, None, encoder.encode_basestring_ascii, None, ":", ",", False, False, False)


_encode_plain = _make_plain_encoder()


def to_plain_json(value: Any, texts: list[str]) -> str | None:
    """Return the JSON of a value if it `is_plain`. A call of the encoder would double the time for a text or number."""
    if type(value) is str and value.isascii():
        texts.append(value)
        return json.encoder.encode_basestring_ascii(value)
    if type(value) is int and abs(value) <= _MAX_EXACT_INTEGER:
        return repr(value)
    return "".join(_encode_plain(value, 0)) if is_plain(value, texts) else None


def replace_fields(item: Any, fields: dict[str, Any]) -> Any:
    """Return a copy of a dict or named tuple with other values."""
    return item._replace(**fields) if isinstance(item, tuple) else {**item, **fields}  # type: ignore[attr-defined]


def decode_value(column: str, row: dict[str, Any], classes: Classes) -> Any:
    if "withFiles" in row:  # see ItemTable
        paths = {name.removeprefix("item."): path for name, path in row.items() if name.startswith("item.")}
        return replace_fields(decode_value(column, row["withFiles"], classes), paths)
    row = row.get("watched", row)
    return row[column] if column in row else loads(base64.b64decode(row[column + "Pickle"]), classes)
