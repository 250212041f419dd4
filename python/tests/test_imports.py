# SPDX-License-Identifier: Apache-2.0
"""The modules of the package import each other in one direction."""

import ast
import graphlib
import importlib.util
from collections.abc import Iterator
from pathlib import Path

import pytest

import volley

pytestmark = pytest.mark.quick


def list_imports(path: Path, package: str) -> Iterator[str]:
    """Yield all names that may be imported modules, also from within functions and for type checkers."""
    for node in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            yield module
            yield from (f"{module}.{alias.name}" for alias in node.names)


def find_circle(folder: Path) -> list[str]:
    """An __init__.py counts as a module of its own name, since Python runs it before any other."""
    imports = {}
    for path in folder.rglob("*.py"):
        module = ".".join(path.relative_to(folder.parent).with_suffix("").parts)
        imports[module] = set(list_imports(path, module.rpartition(".")[0]))
    try:
        graphlib.TopologicalSorter(imports).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return []


def test_no_modules_import_each_other() -> None:
    assert find_circle(Path(volley.__file__).parent) == []


def test_circle_through_a_function_and_a_subpackage_is_found(tmp_path: Path) -> None:
    (tmp_path / "top/inner").mkdir(parents=True)
    (tmp_path / "top/a.py").write_text("def late():\n    from .inner import b\n")
    (tmp_path / "top/inner/b.py").write_text("from ..a import late\n")
    assert set(find_circle(tmp_path / "top")) == {"top.a", "top.inner.b"}
