# SPDX-License-Identifier: Apache-2.0
"""The results of a job as rows, tables and pictures."""

from __future__ import annotations

import base64
import contextlib
import functools
import importlib.util
import json
import mmap
import os
import tempfile
import threading
import weakref
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path
from typing import IO, Any, Literal

from ._connection import StrPath, call
from ._warnings import current_log

Row = dict[str, Any]

# Rows with more JSON than this become Python objects only when the list is used, which `arrow` and `polars` do not.
_MAX_EAGER_BYTES = 16 << 20


class Plot:
    """An SVG picture, which notebooks show."""

    def __init__(self, svg: str) -> None:
        self.svg = svg

    def save(self, path: StrPath) -> None:
        if Path(path).suffix.lower() != ".svg":
            raise ValueError(f"{path}: the plot is SVG, so the name must end in .svg")
        Path(path).write_text(self.svg, encoding="utf-8")

    def _repr_svg_(self) -> str:
        return self.svg


def _name_columns(columns: Collection[str]) -> dict[str, str]:
    """Map columns to their names here: metrics.loss is loss unless that is taken, and metrics, which repeats it, is left out."""
    short = {name: name.removeprefix("metrics.") for name in columns}
    if any(name.startswith("metrics.") for name in columns):
        short.pop("metrics", None)
    return {name: name if short[name] in columns else short[name] for name in short}


def _parse_rows(lines: Iterable[bytes]) -> list[Row]:
    rows = []
    names: dict[str, str] = {}
    for row in map(json.loads, lines):
        names = names or _name_columns(row)
        rows.append({name: row[column] for column, name in names.items()})
    return rows


def _restore_fixed_sizes(table: Any) -> Any:
    """Give arrays their shapes again. Beside failed records the file has plain lists, since pyarrow 25 cannot read others with nulls."""
    import pyarrow

    encoded = (table.schema.metadata or {}).get(b"volley:schema")
    for field in pyarrow.ipc.read_schema(pyarrow.py_buffer(base64.b64decode(encoded))) if encoded else ():
        position = table.schema.get_field_index(field.name)
        if position >= 0 and pyarrow.types.is_nested(table[position].type):
            with contextlib.suppress(pyarrow.ArrowException):  # an older pyarrow lacks the cast
                table = table.set_column(position, field.name, table[position].cast(field.type))
    return table


class Results(list[Row]):
    """The rows of `volley results`. The methods read the job again, `pandas` only if the tasks have written its table."""

    _in_parts = False

    def __init__(self, command: Sequence[str], cwd: str, *, in_parts: bool = False, lazy: bool = False) -> None:
        self._command, self._cwd, self._in_parts = command, cwd, in_parts
        if lazy:
            _defer_rows(self, None)
            return
        file = self._export("jsonl")
        if os.fstat(file.fileno()).st_size > _MAX_EAGER_BYTES:
            _defer_rows(self, file)
            return
        with file:
            super().__init__(_parse_rows(file))

    def _export(self, format: str) -> IO[bytes]:
        """Return the rows in a file without a name. Through `_read`, both sides would hold several copies of them."""
        with tempfile.TemporaryDirectory() as folder:
            self._read(f"--output={format}", f"--file={folder}/rows")
            return open(f"{folder}/rows", "rb")

    def _read(self, *flags: str) -> bytes:
        return call(*self._command, *flags, cwd=self._cwd)

    def best(self, n: int = 1, *, by: str = "metric") -> Results:
        """Return the `n` best rows by the job's metric, or by a column: "loss" for the lowest, "-score" for the highest."""
        if n < 1:
            raise ValueError(f"n is {n}, want 1 or more")
        best = Results([*self._command, f"--sort={by}", f"--limit={n}"], self._cwd, in_parts=self._in_parts)
        if not best and any(row.get("state") == "SUCCEEDED" for row in self):
            filled = [name for name in self[0] if any(row[name] is not None for row in self)]
            text = f"no row has a value for {by}; these columns have values: {', '.join(filled)}"
            current_log().warn("best-column-empty", by, text, stacklevel=2)
        return best

    def metrics(self) -> Results:
        """Return a row for each of these tasks and each step at which it has reported metrics."""
        history, indexes = Results([*self._command[:2], "--history"], self._cwd), {row["index"] for row in self}
        if all(row["index"] in indexes for row in history):
            return history
        return Results([*history._command, f"--where=index in {sorted(indexes)}"], self._cwd)

    def pandas(self) -> Any:
        """Return a pandas.DataFrame. It needs pyarrow only to keep the types of a table that the tasks have written."""
        import pandas

        if self._in_parts and importlib.util.find_spec("pyarrow"):
            return self.arrow().to_pandas()
        frame = pandas.DataFrame(list(self))
        if "startedAt" in frame:
            frame["startedAt"] = pandas.to_datetime(frame["startedAt"], utc=True, format="ISO8601")
        return frame

    def polars(self) -> Any:
        """Return a polars.DataFrame."""
        import polars

        with self._export("parquet") as file:
            frame = polars.read_parquet(file)
        names = _name_columns(frame.columns)
        return frame.select(list(names)).rename(names)

    def arrow(self) -> Any:
        """Return a pyarrow.Table."""
        import pyarrow.parquet

        with self._export("parquet") as file:
            table = pyarrow.parquet.ParquetFile(pyarrow.BufferReader(file.read())).read()
        table = _restore_fixed_sizes(table)
        names = _name_columns(table.column_names)
        return table.select(list(names)).rename_columns(list(names.values()))

    def plot(self, kind: Literal["metric", "scatter", "parallel"] | None = None, *, by: str | None = None) -> Plot:
        """Draw the metric over steps, by each parameter, in parallel coordinates, or all three. `by` is as in `best`."""
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "plot.svg")
            self._read(f"--plot={file}", *([f"--chart={kind}"] if kind else []), *([f"--sort={by}"] if by else []))
            return Plot(file.read_text(encoding="utf-8"))


class _UnparsedResults(Results):
    """Results whose rows are still in a file, or not yet exported. Any method of a list parses them, and makes this a plain Results."""

    _file: IO[bytes] | None


_parse_lock = threading.Lock()


def _defer_rows(results: Any, file: IO[bytes] | None) -> None:
    results.append(NotImplemented)  # C code that bypasses the methods must fail, and not see an empty table
    results._file, results.__class__ = file, _UnparsedResults
    if file:
        weakref.finalize(results, file.close)


def _parse_deferred_rows(results: Any) -> None:
    with _parse_lock:
        if type(results) is not _UnparsedResults:
            return
        if results._file is None:
            results._file = results._export("jsonl")
            list.__init__(results, _parse_rows(results._file))
        else:
            with mmap.mmap(results._file.fileno(), 0, access=mmap.ACCESS_READ) as text:  # forks would share the file's position
                list.__init__(results, _parse_rows(iter(text.readline, b"")))
        object.__setattr__(results, "__class__", Results)
        vars(results).pop("_file").close()


def _call_with_rows(results: Results, method: str, /, *args: Any, **keywords: Any) -> Any:
    for operand in (results, *args):
        _parse_deferred_rows(operand)
    return NotImplemented if method == "__radd__" else getattr(results, method)(*args, **keywords)


_METHODS_WITHOUT_ROWS = {"__new__", "__init__", "__doc__", "__hash__", "__getattribute__", "__class_getitem__", "__sizeof__"}
for _method in {*vars(list), "__radd__", "__reduce_ex__"} - _METHODS_WITHOUT_ROWS:
    setattr(_UnparsedResults, _method, functools.partialmethod(_call_with_rows, _method))
