# SPDX-License-Identifier: Apache-2.0
"""list_python_api.py SRC prints what programs may rely on in the Python package, as lines of "NAME: fact".

It reads the sources, so it needs none of the package's dependencies.
"""

import ast
import sys
from collections.abc import Iterator
from pathlib import Path


def is_public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")


def describe_function(name: str, function: ast.FunctionDef | ast.AsyncFunctionDef) -> Iterator[str]:
    if any(ast.unparse(decorator).endswith("property") for decorator in function.decorator_list):
        yield f"{name}: is an attribute"
        return
    yield f"{name}: is a {'coroutine' if isinstance(function, ast.AsyncFunctionDef) else 'function'}"
    args = function.args
    positional = args.posonlyargs + args.args
    defaults = [None] * (len(positional) - len(args.defaults)) + args.defaults + args.kw_defaults
    for position, (arg, default) in enumerate(zip(positional + args.kwonlyargs, defaults, strict=True)):
        if arg.arg in ("self", "cls"):
            continue
        if arg in positional:
            yield f"{name}: takes {arg.arg} at position {position}"
        if arg not in args.posonlyargs:
            yield f"{name}: takes {arg.arg} by name"
        yield f"{name}: has the default {arg.arg}={ast.unparse(default)}" if default else f"{name}: requires {arg.arg}"
    if args.vararg:
        yield f"{name}: takes any arguments from position {len(positional)}"
    if args.kwarg:
        yield f"{name}: takes any keywords"


def describe_class(name: str, definition: ast.ClassDef) -> Iterator[str]:
    bases = [ast.unparse(base).partition("[")[0] for base in definition.bases]
    yield f"{name}: is a class"
    yield from (f"{name}: derives from {base}" for base in bases)
    fields = [ast.unparse(member.target) for member in definition.body if isinstance(member, ast.AnnAssign)]
    if "NamedTuple" in bases:
        yield f"{name}: unpacks to {', '.join(fields)}"
    for node in ast.walk(definition):
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
            fields.append(node.attr)
    for member in definition.body:
        if isinstance(member, ast.Assign):
            fields += map(ast.unparse, member.targets)
        elif isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef) and is_public(member.name):
            yield from describe_function(f"{name}.{member.name}", member)
    yield from (f"{name}.{field}: is an attribute" for field in fields if is_public(field))


def describe_names(package: str, path: Path, names: list[str]) -> Iterator[str]:
    for node in ast.parse(path.read_bytes()).body:
        if isinstance(node, ast.ClassDef) and node.name in names:
            yield from describe_class(f"{package}.{node.name}", node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name in names:
            yield from describe_function(f"{package}.{node.name}", node)


def describe_package(src: Path) -> Iterator[str]:
    for node in ast.parse((src / "volley/__init__.py").read_bytes()).body:
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == "_MODULES":
            for module, names in ast.literal_eval(node.value).items():
                yield from (f"volley.{name}: is exported" for name in names.split())
                yield from describe_names("volley", src.joinpath("volley", *module.split(".")).with_suffix(".py"), names.split())
    for plugin in src.glob("hydra_plugins/*/__init__.py"):
        yield from describe_names(f"hydra_plugins.{plugin.parent.name}", plugin, ["VolleyLauncher", "VolleyLauncherConf"])


if __name__ == "__main__":
    print(*sorted(set(describe_package(Path(sys.argv[1])))), sep="\n")
