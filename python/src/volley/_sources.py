# SPDX-License-Identifier: Apache-2.0
"""What the source of a local module tells about its variables."""

from __future__ import annotations

import ast
import collections
import contextlib
import functools
import re
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

from ._snapshots import Place, first_watched_at, list_members, reloads, snapshots


class Source(NamedTuple):
    text: str  # without comments
    at_import: str  # the text without the bodies of functions
    in_functions: str  # those bodies
    imported: set[str]  # the words of its lines that import
    literals: dict[str, Any]  # the variables that an import leaves at a literal
    lazy: list[set[str]]  # the globals of each function that tests one and sets them
    settable: set[str]  # the globals of functions that take arguments
    set_by: dict[str, set[str]]  # the globals that each function declares, by its name
    used_by: dict[str, set[str]]  # the names in each function


def find_sources(modules: Iterable[str]) -> dict[str, Source]:
    """Return the local modules among these, and those that they may import."""
    words = {word for name in modules for word in name.split(".")}
    found: dict[str, Source] = {}
    while names := [name for name in snapshots.keys() - found.keys() if name in sys.modules and words.issuperset(name.split("."))]:
        for name in names:
            found[name] = parse_source(snapshots[name][name,][0].__file__, len(reloads))
            words |= found[name].imported
    return dict(sorted(found.items()))


def find_early_changes(module: str, source: Source) -> dict[Place, Any]:
    """Return the changed literals of a module that was imported before volley, and all else that the script may have changed by then."""
    members = vars(snapshots[module][module,][0])
    changed = {key for key, old in source.literals.items() if repr(members.get(key, old)) != repr(old)}
    touched: set[str] = set()
    script = vars(sys.modules["__main__"])
    for name, *attributes in _list_early_targets(*first_watched_at):
        key = ""
        if script.get(name) is sys.modules[module] and attributes:
            key = attributes[0]
        elif name in members and name not in source.imported and script.get(name) is members[name]:
            key = name
        is_own_function = key in source.set_by and getattr(members.get(key), "__module__", None) == module
        if is_own_function:
            touched |= source.set_by[key] | {used for used in source.used_by[key] if (module, used) in snapshots[module]}
        else:
            touched.add(key)
    found = {(module, key): members[key] for key in sorted(changed)}
    for key in sorted((touched & members.keys()) - source.literals.keys()):
        found.update(list_members((module, key)))
    return found


@functools.cache
def _list_early_targets(file: str = "", line: int = 0) -> list[list[str]]:
    """Return the words of each member that a script assigns, and of each function that it calls for its effect, above a line."""
    targets: list[ast.expr] = []
    for node in ast.walk(_parse_file(file)):
        match node:
            case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store()):
                targets.append(node)
            case ast.Expr(ast.Call(function)):
                targets.append(function)
    return [re.split(r"\W+", ast.unparse(target)) for target in targets if target.lineno < line]


def _parse_file(file: str) -> ast.Module:
    try:
        return ast.parse(Path(file).read_bytes())
    except (OSError, SyntaxError):  # edited since
        return ast.parse("")


@functools.lru_cache(4096)
def parse_source(file: str, reload_count: int = 0) -> Source:
    tree = _parse_file(file)
    text = ast.unparse(tree)
    lazy = []
    settable: set[str] = set()
    set_by = {}
    used_by = {}
    bodies = [ast.unparse(node.body) for node in ast.walk(tree) if isinstance(node, ast.Lambda)]
    for function in [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]:
        declared = {name for node in function.body if isinstance(node, ast.Global) for name in node.names}
        tests = [ast.unparse(node.test) for node in ast.walk(function) if declared and isinstance(node, ast.If)]
        if declared.intersection(re.findall(r"\w+", " ".join(tests))):
            lazy.append(declared)
        if ast.unparse(function.args):
            settable |= declared
        set_by[function.name] = declared
        used_by[function.name] = {node.id for node in ast.walk(function) if isinstance(node, ast.Name)}
        bodies += map(ast.unparse, function.body)
        function.body = []  # leaves what an import runs
    imported = {word for line in text.splitlines() if "import" in line for word in re.findall(r"\w+", line)}
    return Source(text, ast.unparse(tree), "\n".join(bodies), imported, _find_literals(tree), lazy, settable, set_by, used_by)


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
