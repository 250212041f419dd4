# SPDX-License-Identifier: Apache-2.0
"""Divides the identity of a function into named parts, so that a plan can say which of them has changed.

The parts are only shown: the digest of a Survey decides what runs again. Where one part refers to a function or class of
the script, it has only the name, so an edit changes one part and not all that lead to it.
"""

from __future__ import annotations

import collections
import functools
import hashlib
import marshal
from collections.abc import Iterable, Mapping
from types import CodeType, FunctionType, SimpleNamespace
from typing import Any

from ._pickling import Pickler
from ._snapshots import SCALARS, Place
from ._survey import IdentityPickler, Survey, list_closure

# The parts are stored with each job and each table. Beyond this number, the plan names none.
_MAX_PARTS = 2000
_MAX_NAME_LENGTH = 120
# Short, so that a digest cannot confirm the guess of a long secret.
_DIGEST_BYTES = 4
# A container with so many plain values is hashed as a whole, which is many times faster than value by value.
_MIN_FLAT_MEMBERS = 16


class VersionParts(Survey):
    """Collects the parts. Unlike other surveys, it does not look for modules and files."""

    def __init__(self) -> None:
        super().__init__()
        self._digests_by_name: dict[str, set[bytes]] = {}
        # These keep each object, so that no other gets its id.
        self._digests_by_id: dict[int, tuple[object, bytes]] = {}
        self._found: dict[int, object] = {}
        # Each part to hash: its name, its value, and whether that is the definition of a function or class.
        self._waiting: collections.deque[tuple[str, object, bool]] = collections.deque()

    def add_value(self, name: str, value: object) -> None:
        self._waiting.append((name, value, False))

    def add_arguments(self, arguments: Mapping[str, object]) -> None:
        """Add the arguments of a call such as `map`. Those of a partial are parts of their own."""
        for name, value in arguments.items():
            if type(value) is not functools.partial:
                self.add_value(f"the argument {name}", value)
                continue
            self.add_arguments({name: value.func})
            owner = getattr(value.func, "__name__", name)
            given = {str(position): argument for position, argument in enumerate(value.args, 1)} | value.keywords
            self.add_value(f"the arguments of {owner}", list(given))
            for key, argument in given.items():
                self.add_value(f"the argument {key} of {owner}", argument)

    def add_settings(self, settings: Mapping[Place, object]) -> None:
        """Name them by their variable: the keys below it may be the user's data."""
        by_variable: dict[str, list[tuple[Place, object]]] = {}
        for place, value in settings.items():
            by_variable.setdefault(f"{place[0]}.{place[1]}", []).append((place, value))
        for variable, changes in by_variable.items():
            self.add_value(f"the setting {variable}", [(place, self.digest(value)) for place, value in changes])

    def add_definition(self, value: type | FunctionType) -> None:
        if id(value) not in self._found:
            self._found[id(value)] = value
            self._waiting.append((f"the {'class' if isinstance(value, type) else 'function'} {_name_definition(value)}", value, True))

    def has_definition(self, value: object) -> bool:
        return id(value) in self._found

    def list_parts(self) -> list[dict[str, str]]:
        """Return Provenance.version_parts, those nearest to the call first. Things of one name share a part."""
        while self._waiting:
            name, value, is_definition = self._waiting.popleft()
            digest = self._hash_value(value, definition=value) if is_definition else self.digest(value)
            self._digests_by_name.setdefault(_to_valid_name(name), set()).add(digest)
            if len(self._digests_by_name) > _MAX_PARTS:
                return [{"name": "the function", "digest": ""}]
        return [{"name": name, "digest": _join_digests(digests)} for name, digests in self._digests_by_name.items()]

    def digest(self, value: Any) -> bytes:
        """Hash each object once, however many functions use it."""
        if id(value) not in self._digests_by_id:
            digest = hashlib.sha256(marshal.dumps(value, 2)).digest() if _is_flat(value) else self._hash_value(value)
            self._digests_by_id[id(value)] = value, digest
        return self._digests_by_id[id(value)][1]

    def add_imports(self, code: CodeType) -> None:
        pass

    def _hash_value(self, value: object, definition: object = None) -> bytes:
        hasher = hashlib.sha256()
        pickler = _PartPickler(SimpleNamespace(write=hasher.update))
        pickler.survey = self
        pickler.definition = definition
        pickler.dump(value)
        return hasher.digest()


class _PartPickler(IdentityPickler):
    """Hashes one part, and reports the others that it leads to."""

    survey: VersionParts
    definition: object
    """The function or class that this part is, if any."""

    def persistent_id(self, value: Any) -> bytes | None:
        kind = type(value)
        if kind is str:
            return b"text " + bytes(value, "utf-8", "surrogatepass")
        if kind is list or kind is dict or kind is tuple:
            return self.survey.digest(value) if _is_flat(value) else None
        return None if kind in SCALARS else super().persistent_id(value)

    def reducer_override(self, value: Any) -> Any:
        if not self._may_be_own_part(value):
            return super().reducer_override(value)
        if not self.survey.has_definition(value):
            if Pickler.reducer_override(self, value) is NotImplemented:  # tasks import it
                return super().reducer_override(value)
            self.survey.add_definition(value)
        return tuple, (_name_definition(value),)

    def _may_be_own_part(self, value: object) -> bool:
        """Methods belong to their class, and a lambda to what holds it."""
        if isinstance(value, FunctionType):
            return value is not self.definition and value.__name__ != "<lambda>" and not isinstance(self.definition, type)
        return value is not self.definition and isinstance(value, type)

    def _reduce_function(self, function: FunctionType, slots: dict[str, Any]) -> Any:
        owner = _name_definition(function)
        for name, value in sorted(slots["__globals__"].items()):
            self.survey.add_value(f"the global {name}", value)
        closure = list_closure(function)
        for name in [name for name, value in closure.items() if not name.startswith("_") and not isinstance(value, type | FunctionType)]:
            self.survey.add_value(f"the variable {name} of {owner}", closure.pop(name))
        defaults = _list_defaults(function)
        if function is self.definition:
            for name, value in defaults.items():
                self.survey.add_value(f"the default of {name} in {owner}", value)
            defaults = dict.fromkeys(defaults)
        return tuple, (function.__code__,), (closure, defaults, slots.get("__annotations__"), function.__doc__, vars(function))


def _is_flat(value: Any) -> bool:
    """Report whether it is a large list, tuple or dict of plain values, which marshal's version 2 writes by content."""
    if type(value) not in (list, tuple, dict) or len(value) < _MIN_FLAT_MEMBERS:
        return False
    return all(set(map(type, members)).issubset(SCALARS) for members in ([value, value.values()] if type(value) is dict else [value]))


def _list_defaults(function: FunctionType) -> dict[str, object]:
    names = function.__code__.co_varnames[: function.__code__.co_argcount]
    return dict(zip(reversed(names), reversed(function.__defaults__ or ()), strict=False)) | (function.__kwdefaults__ or {})


def _name_definition(value: type | FunctionType) -> str:
    return value.__qualname__.rpartition("<locals>.")[2]


def _to_valid_name(name: str) -> str:
    return name[:_MAX_NAME_LENGTH].encode(errors="replace").decode()


def _join_digests(digests: Iterable[bytes]) -> str:
    return hashlib.sha256(b"".join(sorted(digests))).digest()[:_DIGEST_BYTES].hex()
