# SPDX-License-Identifier: Apache-2.0
"""Absolute paths into the project, such as those from __file__. On a node without the project's folder they lead to the task's copy."""

from __future__ import annotations

import inspect
import os
import posix
from pathlib import PosixPath
from typing import Any

# The type of a path, the project's folder, and the path. Texts would be taken for paths again.
PathId = tuple[type, bytes, bytes]
_MAX_DEPTH = 8


def is_path_in(folder: str, value: object) -> bool:
    return type(value) in (str, PosixPath) and f"{value}/".startswith(folder + "/")


def is_exported() -> bool:
    """Tell whether the job comes from `volley get --source`. The script's folder may then have other files than the job had."""
    return "FUNCTION_IS_EXPORTED" in os.environ


def find_project(folder: str) -> str:
    """Return where a task has the files of the script's folder."""
    # The worker observes os.path.exists.
    return folder if posix.access(folder, os.F_OK) and not is_exported() else os.environ.get("VOLLEY_WORKDIR", folder)


def to_path_id(folder: str, value: Any) -> PathId | None:
    return (type(value), os.fsencode(folder), os.fsencode(value)) if is_path_in(folder, value) else None


def from_path_id(path_id: PathId) -> Any:
    kind, folder, path = path_id
    return kind(find_project(os.fsdecode(folder)) + os.fsdecode(path.removeprefix(folder)))


def move_paths(value: Any, old: str, new: str, depth: int = _MAX_DEPTH) -> Any:
    """Replace the folder of a path, or of those in lists, tuples and dicts."""
    kind = type(value)
    if kind is dict and depth:
        return dict(move_paths(pair, old, new, depth) for pair in value.items())
    if kind in (list, tuple) and depth:
        return kind([move_paths(member, old, new, depth - 1) for member in value])
    return kind(new + str(value).removeprefix(old)) if is_path_in(old, value) else value


def with_moved_paths(function: Any, folder: str) -> Any:
    """Return a function that takes and returns the script's paths. Those in keywords stay, since their files are not sent."""
    copy = find_project(folder)
    if copy == folder:
        return function

    def call(*items: Any, **point: Any) -> Any:
        return move_paths(function(*move_paths(items, folder, copy), **point), copy, folder)

    async def await_call(*items: Any, **point: Any) -> Any:
        return move_paths(await call(*items, **point), copy, folder)

    return await_call if any(map(inspect.iscoroutinefunction, (function, function.__call__))) else call


def serve_with_moved_paths(serve: Any, folder: bytes, function: Any, classes: object) -> None:
    serve(with_moved_paths(function, os.fsdecode(folder)), classes)


def call_with_moved_paths(call: Any, folder: bytes) -> Any:
    return with_moved_paths(call, os.fsdecode(folder))()
