# SPDX-License-Identifier: Apache-2.0
"""The progress of a job, and how terminals and notebooks show it."""

from __future__ import annotations

import html
import os
import sys
from typing import Any, NamedTuple


class Progress(NamedTuple):
    """A job at one moment. Counts are of tasks, or of the records of a map; `done` includes `reused`."""

    id: str
    name: str
    state: str
    is_array: bool
    total: int
    done: int
    failed: int
    reused: int
    running: int
    waiting: str
    """Why nothing runs, once that has lasted two seconds."""
    metrics: dict[int, dict[str, float]]
    """The latest values of up to eight running tasks, by index."""
    text: str
    """The lines that `volley run` draws."""

    @property
    def ended(self) -> bool:
        return self.state in ("SUCCEEDED", "FAILED")

    def __repr__(self) -> str:
        return f"{self.name} (job {self.id}): {self.state}, {self.done:,} of {self.total:,} done, {self.failed:,} failed"

    def _repr_html_(self) -> str:
        return f'<pre style="font-family:monospace;line-height:1.3">{html.escape(self.text)}</pre>'


def parse_progress(fields: dict[str, Any]) -> Progress:
    return Progress(**{**fields, "metrics": {int(index): values for index, values in fields["metrics"].items()}})


class Display:
    """Redraws in a notebook or terminal. Elsewhere it only says why a job waits."""

    def __init__(self) -> None:
        self._ipython: Any = sys.modules.get("IPython")
        self._in_notebook = self._ipython is not None and hasattr(self._ipython.get_ipython(), "kernel")
        self._cell_output: Any = None
        self._is_drawn = False
        self._was_waiting = False

    def update(self, now: Progress) -> None:
        if self._cell_output is not None:
            self._cell_output.update(now)
        elif self._in_notebook:
            self._cell_output = self._ipython.display.display(now, display_id=True)
        elif sys.stderr.isatty() and os.environ.get("TERM") != "dumb":
            # Lines do not wrap, and the cursor returns to the first, so that a message can replace them.
            lines = now.text.count("\n")
            print(f"\x1b[J\x1b[?7l{now.text}\x1b[?7h\x1b[{lines}A", end="", file=sys.stderr, flush=True)
            self._is_drawn = True
        elif now.waiting and not self._was_waiting:
            print_message(f"{now.name}: {now.waiting}\n")
        self._was_waiting = bool(now.waiting)

    def close(self) -> None:
        if self._is_drawn:
            print_message("")


def print_message(text: str) -> None:
    """Print to stderr, in place of the progress that a terminal may show."""
    print("\x1b[J" + text if sys.stderr.isatty() else text, end="", file=sys.stderr, flush=True)
