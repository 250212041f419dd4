# SPDX-License-Identifier: Apache-2.0
"""Chooses, in the script, the installed modules that the trials of a sweep import before they fork.

Local modules are not among them. Each trial imports those from its own folder, so their paths, prints and generators are its own.
"""

from __future__ import annotations

import ast
import contextlib
import importlib.util
import itertools
import re
import sys
import warnings
from collections.abc import Iterable
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path

from ._snapshots import is_local

# Such code may have to run before a library is imported, as for KERAS_BACKEND. No library reads the hash seed.
_PREPARES_IMPORTS = re.compile(
    r"environ(\[(?!.PYTHONHASHSEED).*\] \+?= |\.(setdefault|update|pop)| \|=)|del \S*environ|putenv|dotenv|rootutils|monkey"
    r"|sys\.(path\b|meta_path|modules\[.*\] = )"
)


def list_preloads(program: str, modules: set[str]) -> list[str]:
    """Return "MODULE NAME…" for the imports of a `Survey.program` and its local modules, whose `Survey.modules` are given."""
    # Then only what is imported before the function's first other statement may be preloaded.
    function_prepares = bool(_PREPARES_IMPORTS.search(program))
    walker = _ImportWalker(only_certain=function_prepares)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            tree = ast.parse(program)
            functions = [node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)]
            inner = " ".join(ast.unparse(node) for function in functions for node in ast.walk(function) if _is_import(node))
            of_globals = modules - set(re.findall(r"[\w.]+", inner))
            for name in [name for name in sys.modules.copy() if name in of_globals]:  # in the script's order
                walker.add_import(name, [], is_certain=True)
            body = functions[0].body if functions else []
            walker.add_source(tree, "", itertools.takewhile(_is_import, body) if function_prepares else body)
    except (OSError, SyntaxError, ValueError, RecursionError):  # a source that cannot be read may prepare imports too
        return []
    return [] if walker.prepares_imports else list(walker.preloads)


def _is_import(node: ast.AST) -> bool:
    return isinstance(node, ast.Import | ast.ImportFrom)


class _ImportWalker:
    def __init__(self, only_certain: bool) -> None:
        self._only_certain = only_certain
        self.preloads: dict[str, None] = {}
        self.prepares_imports = False
        self._read_files: set[tuple[str, bool]] = set()  # with whether the import was certain

    def add_source(self, tree: ast.Module, package: str, certain: Iterable[ast.stmt]) -> None:
        """`certain` are the statements that every trial runs."""
        always = set(certain)
        for node in sorted(filter(_is_import, ast.walk(tree)), key=lambda node: node not in always):
            if isinstance(node, ast.Import):
                for alias in node.names:
                    self.add_import(alias.name, [], node in always)
            elif isinstance(node, ast.ImportFrom):
                with contextlib.suppress(ImportError):  # relative, outside a package
                    module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
                    self.add_import(module, [alias.name for alias in node.names if alias.name != "*"], node in always)

    def add_import(self, module: str, names: list[str], is_certain: bool) -> None:
        top, *below = module.split(".")
        spec = None
        with contextlib.suppress(ValueError):  # a module that was made at run time
            spec = None if top in ("", "__main__", __package__) else importlib.util.find_spec(top)
        if spec is None:
            return
        if any(map(is_local, [spec.origin, *(f"{folder}/__init__.py" for folder in spec.submodule_search_locations or ())])):
            for parts in [below, *([*below, name] for name in names)]:
                self._add_local_module(spec, parts, is_certain)
        elif is_certain or (module in sys.modules and not self._only_certain):
            self.preloads[" ".join([module, *names] if is_certain else [module])] = None

    def _add_local_module(self, spec: ModuleSpec, below: list[str], is_certain: bool) -> None:
        if spec.origin and is_local(spec.origin) and (spec.origin, is_certain) not in self._read_files:
            self._read_files.add((spec.origin, is_certain))
            tree = ast.parse(Path(spec.origin).read_bytes())
            self.prepares_imports |= bool(_PREPARES_IMPORTS.search(ast.unparse(tree)))
            self.add_source(tree, spec.parent or "", tree.body if is_certain else [])
        # By the last name alone: with the whole, a namespace package would need its parent imported.
        inner = PathFinder.find_spec(below[0], list(spec.submodule_search_locations or ())) if below else None
        if inner:
            inner.name = f"{spec.name}.{below[0]}"
            self._add_local_module(inner, below[1:], is_certain)
