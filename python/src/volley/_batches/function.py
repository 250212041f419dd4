# SPDX-License-Identifier: Apache-2.0
"""What `map_batches` sends to its tasks. The script can import this without pyarrow."""

from __future__ import annotations

from typing import Any, NamedTuple

from .._worker import is_callable_class
from .file_patterns import FilePattern


class BatchOptions(NamedTuple):
    """The arguments of `map_batches` that are no code."""

    batch: int = 256
    format: str = "numpy"
    columns: list[str] | None = None
    keep: list[str] | None = None
    explode: bool | list[str] = False
    threads: int | None = None
    in_flight: int | None = None
    limits: tuple[Any, ...] = ()
    to_files: tuple[FilePattern, ...] = ()


class BatchLoader:
    """Returns the function, `prepare`, and any `prepare_each`. Of a class, or a partial of a class, it makes an instance."""

    def __init__(self, name: str, *functions: Any) -> None:
        self.__name__, self._functions = name, functions

    def __call__(self) -> list[Any]:
        return [function() if is_callable_class(function) else function for function in self._functions]
