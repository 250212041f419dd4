# SPDX-License-Identifier: Apache-2.0
"""Finds the columns that a function takes from its batch, if it is certain that it can see no others."""

from __future__ import annotations

import dis
import functools
import inspect
import re
from types import CodeType, FunctionType, MethodType
from typing import Any

# With these, code reaches a variable without an instruction that names it.
_INDIRECT_READERS = frozenset({"locals", "vars", "eval", "exec", "f_locals"})


def list_used_columns(function: Any) -> list[str] | None:
    """Return the names if every use of the first argument has the form batch["name"], and else None."""
    found = _find_parameter(function, 0)
    names = None if found is None else _find_subscripts(*found)
    return sorted(names) if names else None  # a function that names none has another way to its batch


def _find_parameter(function: Any, position: int) -> tuple[CodeType, str] | None:
    """Return the code that gets the positional argument of a call, and its name there."""
    if isinstance(function, FunctionType):
        code = function.__code__
        return (code, code.co_varnames[position]) if position < code.co_argcount else None
    if isinstance(function, MethodType):
        return _find_parameter(function.__func__, position + 1)
    if isinstance(function, functools.partial):
        is_for_constructor = isinstance(function.func, type)
        return _find_parameter(function.func, position + (0 if is_for_constructor else len(function.args)))
    call = inspect.getattr_static(function if isinstance(function, type) else type(function), "__call__", None)
    return _find_parameter(call, position + 1) if isinstance(call, FunctionType) else None


def _find_subscripts(code: CodeType, variable: str) -> set[str] | None:
    if _INDIRECT_READERS.intersection(code.co_names) or _is_in_query(code, variable):
        return None
    names = set()
    steps = [step for step in dis.get_instructions(code) if step.opname not in ("EXTENDED_ARG", "NOP")]
    load = "LOAD_DEREF" if variable in code.co_cellvars + code.co_freevars else "LOAD_FAST"
    for position, step in enumerate(steps):
        operands = step.argval if isinstance(step.argval, tuple) else (step.argval,)  # one step may load two variables
        is_load = load in step.opname or (step.opname.startswith("LOAD_") and step.opname.endswith("DEREF"))
        if not is_load or variable not in operands:
            continue
        name = _read_subscript(steps[position + 1 : position + 3])
        if name is None or variable in operands[:-1]:
            return None
        names.add(name)
    for inner in code.co_consts:
        if isinstance(inner, CodeType) and variable in inner.co_freevars:
            inner_names = _find_subscripts(inner, variable)
            if inner_names is None:
                return None
            names |= inner_names
    return names


def _is_in_query(code: CodeType, variable: str) -> bool:
    """DuckDB, Polars and pandas look among the caller's variables for the names in a query."""
    mention = re.compile(rf'(\b(from|join)\s+"?|@){variable}\b', re.IGNORECASE)
    return any(isinstance(text, str) and mention.search(text) for text in code.co_consts)


def _read_subscript(steps: list[dis.Instruction]) -> str | None:
    """Return the name if the steps are those of ["name"]."""
    match steps:
        case [key, access] if key.opname == "LOAD_CONST" and isinstance(key.argval, str):
            is_subscript = access.opname == "BINARY_SUBSCR" or (access.opname, access.argrepr) == ("BINARY_OP", "[]")
            return key.argval if is_subscript else None
    return None
