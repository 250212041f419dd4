# SPDX-License-Identifier: Apache-2.0
"""The results of a job as rows, tables and pictures."""

from __future__ import annotations

import io
import json
import tempfile
import warnings
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Any, Literal

from ._connection import StrPath, call

Row = dict[str, Any]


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


class Results(list[Row]):
    """The rows of `volley results`. All methods but `pandas` read the job again."""

    def __init__(self, command: Sequence[str], cwd: str) -> None:
        self._command, self._cwd = command, cwd
        rows = [json.loads(line) for line in self._read("--output=jsonl").splitlines()]
        names = _name_columns(rows[0] if rows else ()).items()
        super().__init__({name: row[column] for column, name in names} for row in rows)

    def _read(self, *flags: str) -> bytes:
        return call(*self._command, *flags, cwd=self._cwd)

    def best(self, n: int = 1, *, by: str = "metric") -> Results:
        """Return the `n` best rows by the job's metric, or by a column: "loss" for the lowest, "-score" for the highest."""
        if n < 1:
            raise ValueError(f"n is {n}, want 1 or more")
        best = Results([*self._command, f"--sort={by}", f"--limit={n}"], self._cwd)
        if not best and any(row.get("state") == "SUCCEEDED" for row in self):
            filled = [name for name in self[0] if any(row[name] is not None for row in self)]
            warnings.warn(f"no row has a value for {by}; these columns have values: {', '.join(filled)}", stacklevel=2)
        return best

    def metrics(self) -> Results:
        """Return a row for each of these tasks and each step at which it has reported metrics."""
        history, indexes = Results([*self._command[:2], "--history"], self._cwd), {row["index"] for row in self}
        if all(row["index"] in indexes for row in history):
            return history
        return Results([*history._command, f"--where=index in {sorted(indexes)}"], self._cwd)

    def pandas(self) -> Any:
        """Return a pandas.DataFrame. It needs no pyarrow."""
        import pandas

        frame = pandas.DataFrame(list(self))
        if "startedAt" in frame:
            frame["startedAt"] = pandas.to_datetime(frame["startedAt"], utc=True, format="ISO8601")
        return frame

    def polars(self) -> Any:
        """Return a polars.DataFrame."""
        import polars

        frame = polars.read_parquet(io.BytesIO(self._read("--output=parquet")))
        names = _name_columns(frame.columns)
        return frame.select(list(names)).rename(names)

    def arrow(self) -> Any:
        """Return a pyarrow.Table."""
        import pyarrow.parquet

        table = pyarrow.parquet.read_table(pyarrow.BufferReader(self._read("--output=parquet")))
        names = _name_columns(table.column_names)
        return table.select(list(names)).rename_columns(list(names.values()))

    def plot(self, kind: Literal["metric", "scatter", "parallel"] | None = None, *, by: str | None = None) -> Plot:
        """Draw the metric over steps, by each parameter, in parallel coordinates, or all three. `by` is as in `best`."""
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "plot.svg")
            self._read(f"--plot={file}", *([f"--chart={kind}"] if kind else []), *([f"--sort={by}"] if by else []))
            return Plot(file.read_text(encoding="utf-8"))
