# SPDX-License-Identifier: Apache-2.0
"""Finds the identity of a function, and the modules and files that it names.

A pickle is no identity: it has line numbers, the order of sets, and a random name for each class. So a second pickler
walks the same objects and hashes them without those. Modules and files are left to volley, which reads `Survey.program`
as it reads that of any job.
"""

from __future__ import annotations

import ast
import contextlib
import dis
import hashlib
import os
import re
import sys
import warnings
from collections.abc import Iterable
from pathlib import PurePath
from types import CodeType, FunctionType, ModuleType, SimpleNamespace
from typing import Any, TypeVar

from ._generators import is_generator
from ._moved_names import FIRST_MODULES
from ._pickling import Classes, Pickler, read_source
from ._project_paths import is_path_in

_CODE_FIELDS = "name argcount posonlyargcount kwonlyargcount code exceptiontable names varnames freevars cellvars flags"
# Members of a class that tell where it stands, or that it was pickled before.
_INCIDENTAL_MEMBERS = ("__firstlineno__", "__slotnames__")
_MAX_PATH_BYTES = 4096


class Survey:
    """What the values that were given to `digest` use."""

    def __init__(self, project: str | None = None) -> None:
        self.project = project
        """If it is given, paths into this folder count as relative ones, so the digest is the same wherever the folder is."""
        self.classes: Classes = {}
        self.modules: set[str] = set()
        self.texts: set[str] = set()
        self.names: set[str] = set()
        """The globals and attributes in the code."""
        self.generators: dict[int, Any] = {}
        """The random generators, by id."""
        self.variables: dict[str, object] = {}
        """Globals and values of closures, to name the one that is large or cannot be sent."""
        self.open_sets: list[int] = []
        self._statements: dict[str, None] = {}
        self._path_starts = {*os.listdir(), "", ".", "..", "~"}

    def digest(self, value: object) -> bytes:
        hasher = hashlib.sha256()
        pickler = IdentityPickler(SimpleNamespace(write=hasher.update))
        pickler.survey = self
        pickler.dump(value)
        return hasher.digest()

    def find_paths(self, texts: Iterable[str]) -> list[str]:
        """Return the texts that name a file or folder. Few need a system call."""
        paths = []
        for text in texts:  # for each item of a map, where a comprehension would double the time
            if (text in self._path_starts or ("/" in text and text.partition("/")[0] in self._path_starts)) and _is_path(text):
                paths.append(text)
        return paths

    def program(self) -> str:
        """Return Python that imports and names all that the values do. It is read, and never run."""
        imports = [f"import {name}" for name in sorted(self.modules) if name.partition(".")[0] not in ("", "__main__", __package__)]
        source = "\n".join(self._statements)
        paths = [_to_access(path) for path in sorted(self.find_paths(self.texts)) if repr(path) not in source]
        return "\n".join([*imports, "import glob, os, pathlib", source, *paths, ""])

    def add_class(self, kind: type) -> None:
        name = f"{kind.__module__}.{kind.__qualname__}"
        while self.classes.get(name, kind) is not kind:
            name += "'"
        self.classes[name] = kind

    def add_function(self, function: FunctionType, variables: dict[str, object]) -> None:
        self.variables |= variables
        for name, value in variables.items():
            self._statements[_to_binding(name, value)] = None
        source = "".join(read_source(function.__code__, function.__code__.co_filename)[0])
        source = re.sub(r"(?<!\.)\b__file__\b", lambda _: repr(variables.get("__file__")), "if 1:\n" * source[:1].isspace() + source)
        with contextlib.suppress(SyntaxError), warnings.catch_warnings():  # the lines of a lambda may be half a statement
            warnings.simplefilter("ignore")
            tree = ast.parse(source)
            is_lambda = function.__code__.co_name == "<lambda>"
            for part in [node.body for node in ast.walk(tree) if isinstance(node, ast.Lambda)] if is_lambda else tree.body:
                self._statements[ast.unparse(part)] = None

    def add_imports(self, code: CodeType) -> None:
        self.names.update(code.co_names)
        module = ""
        for instruction in dis.get_instructions(code):
            if instruction.opname == "IMPORT_NAME":
                module = instruction.argval
                self.modules.add(module)
            elif instruction.opname == "IMPORT_FROM" and module:
                self._statements[f"from {module} import {instruction.argval}"] = None


def list_closure(function: FunctionType) -> dict[str, object]:
    variables = {}
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        with contextlib.suppress(ValueError):  # not assigned yet
            variables[name] = cell.cell_contents
    return variables


def _is_path(text: str) -> bool:
    fixed = re.sub(r"/[^/]*[*?{%].*", "", text)  # of a glob or template, its folder
    return bool(fixed.strip("./~")) and os.path.exists(os.path.expanduser(fixed))


def _to_access(path: str) -> str:
    """Return a statement that reads a path from a value, whose use the source does not show."""
    if os.path.isdir(path):
        return f"os.walk({path!r})"
    return f"use({path!r})" if os.path.exists(path) else f"glob.glob({re.sub(r'{.*?}|%[0-9]*[ds]', '*', path)!r}, recursive=True)"


def _to_binding(name: str, value: object) -> str:
    """Return a statement that gives a variable its value, if that may matter for a path."""
    if not name.isidentifier():  # pytest adds such globals
        return ""
    if isinstance(value, ModuleType):
        return f"import {value.__name__} as {name}"
    if isinstance(value, PurePath):
        return f"{name} = pathlib.Path({str(value)!r})"
    if isinstance(value, str) and len(value) < _MAX_PATH_BYTES and name != "__file__":
        return f"{name} = {str(value)!r}"
    if isinstance(value, type | FunctionType) and value.__module__ in sys.stdlib_module_names and value.__name__.isidentifier():
        return f"from {value.__module__} import {value.__name__} as {name}"
    return ""


class IdentityPickler(Pickler):
    """Its output is only hashed, so `tuple` stands for any constructor."""

    survey: Survey
    _first_module: str | None = None
    """Replaces the next text, which is the module of a class or function that has moved."""

    def persistent_id(self, value: Any) -> bytes | None:
        kind = type(value)
        if kind is str:  # by content: a pickle tells whether equal texts are one object
            if self._first_module:
                value = self._first_module
                self._first_module = None
            if "." in value or "/" in value:
                self.survey.texts.add(value)
            if self.survey.project and is_path_in(self.survey.project, value):
                return b"in the project " + os.fsencode(value.removeprefix(self.survey.project))
            return b"text " + bytes(value, "utf-8", "surrogatepass")
        if kind in (dict, list, tuple, set, frozenset):  # a bare word may be a folder, unless it is the name of a member
            self.survey.texts.update(member for member in (value.values() if kind is dict else value) if type(member) is str)
        if kind is set or kind is frozenset:
            return self._digest_set(value)
        return repr(value).encode() if kind is TypeVar else None

    def _digest_set(self, members: set[object]) -> bytes:
        open_sets = self.survey.open_sets
        if id(members) in open_sets:
            return b"cycle %d" % open_sets.index(id(members))
        open_sets.append(id(members))
        digests = sorted(repr(member).encode() if type(member) in (str, int) else self.survey.digest(member) for member in members)
        open_sets.pop()
        return b" ".join([type(members).__name__.encode(), *digests])

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, CodeType):
            self.survey.add_imports(value)
            return tuple, (repr([getattr(value, "co_" + field, None) for field in _CODE_FIELDS.split()]).encode(), [*value.co_consts])
        if isinstance(value, PurePath):
            return type(value), (str(value),)
        if is_generator(value):
            self.survey.generators[id(value)] = value
        reduced = super().reducer_override(value)
        if isinstance(value, ModuleType):
            self.survey.modules.add(value.__name__)
        elif reduced is NotImplemented:
            if callable(value):
                self.survey.modules.add(getattr(value, "__module__", None) or "")
            if isinstance(value, type | FunctionType):
                self._first_module = FIRST_MODULES.get((value.__module__, value.__qualname__))
        elif isinstance(value, FunctionType):
            return self._reduce_function(value, reduced[2][1])
        elif isinstance(value, type) and len(reduced) > 2:
            self.survey.add_class(value)
            members = {name: member for name, member in reduced[2][0].items() if name not in _INCIDENTAL_MEMBERS}
            enum_values = {name: member.value for name, member in getattr(value, "_member_map_", {}).items()}
            return tuple, (type(value), value.__name__.encode(), value.__bases__), (members, enum_values)
        return reduced

    def _reduce_function(self, function: FunctionType, slots: dict[str, Any]) -> Any:
        variables = dict(sorted(slots["__globals__"].items())) | list_closure(function)
        self.survey.add_function(function, variables)
        self.survey.modules.update(module.__name__ for module in slots["_cloudpickle_submodules"])
        signature = function.__defaults__, function.__kwdefaults__, slots.get("__annotations__"), function.__doc__
        return tuple, (function.__code__, function.__name__.encode()), (variables, signature, vars(function))
