# SPDX-License-Identifier: Apache-2.0
"""Writes the rows of a process into parts, beside its model, and hands the parts to the worker."""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from typing import Any

import pyarrow as pa

from .._exit import UnusableResult, exit_process
from .._task import Channel, to_json
from .columns import widen_table
from .part_file import PartFile, append_runs, measure_memory
from .rows import Rows
from .writeback import Writeback

_QUEUE_BYTES = 8 << 20
# Rows wait so long for those that follow, or until the queue is half full.
_GATHER_SECONDS = 0.05
# A part stays open for this share of the time since the first row, within the bounds. A kill loses at most that much work.
_OPEN_SHARE, _MIN_OPEN_SECONDS, _MAX_OPEN_SECONDS = 0.25, 1.5, 60

_Entry = Rows | Mapping[int, str] | None


class PartWriter:
    """Answers records on a connection of its own. Any thread may call it. If it cannot write, it ends the process."""

    def __init__(self, take_times: Callable[[], dict[str, float]]) -> None:
        self._folder, self._take_times = os.environ["VOLLEY_PARTS_DIR"], take_times
        self._channel = Channel()
        self._changed = threading.Condition()
        self._schema: Any = None
        """Holds all rows so far. It only widens, so batches whose types alternate do not each get a part."""
        self._queue: collections.deque[_Entry] = collections.deque()
        """Rows, errors by id, or None, which closes the part. From their order the worker tells whether the process still works."""
        self._queued_bytes = 0
        self._may_gather = False
        """All entries of the queue may wait for more."""
        threading.Thread(target=self._write_or_exit, name="volley", daemon=True).start()
        threading.Thread(target=self._receive_flushes, name="volley", daemon=True).start()

    def add(self, rows: Rows, *, more_follow: bool = False) -> None:
        """Queue rows, and wait only if writing is behind. If more follow at once, they are written together."""
        with self._changed:
            self._changed.wait_for(lambda: self._queued_bytes < _QUEUE_BYTES or len(self._queue) < 2)
            if rows.table.num_rows:
                rows = rows._replace(table=self._widen_table(rows.table))
            self._queued_bytes += _measure_rows(rows)
            self._enqueue(rows, may_wait=more_follow and self._queued_bytes < _QUEUE_BYTES / 2)

    def fail(self, errors: Mapping[int, str]) -> None:
        if errors:
            self._enqueue(errors)

    def send(self, line: str) -> None:
        """Send a line that the worker must have before the answers that follow."""
        self._channel.send(line)

    def flush(self) -> None:
        """Close the part, and wait until the worker has been told of it."""
        if os.getpid() == self._channel.pid:  # a forked child has no thread that writes
            with self._changed:
                self._enqueue(None)
                self._changed.wait_for(lambda: not self._queue)

    def _enqueue(self, entry: _Entry, *, may_wait: bool = False) -> None:
        with self._changed:
            is_first = not self._queue
            self._queue.append(entry)
            self._may_gather = may_wait and (is_first or self._may_gather)
            if is_first or not self._may_gather:
                self._changed.notify_all()

    def _receive_flushes(self) -> None:
        with contextlib.suppress(OSError):  # the program notices it when it asks for records
            while True:
                if self._channel.receive().get("flush"):
                    self._enqueue(None)

    def _widen_table(self, table: pa.Table) -> pa.Table:
        try:
            table = table if self._schema is None else widen_table(table, self._schema)
        except TypeError as error:
            raise UnusableResult(str(error)) from None
        self._schema = table.schema
        return table

    def _write_or_exit(self) -> None:
        try:
            self._write_parts()
        except UnusableResult as error:
            error.end_task()
        except pa.ArrowNotImplementedError as error:
            UnusableResult(f"the result cannot be stored as Parquet: {error}").end_task()
        except Exception as error:
            exit_process(f"{traceback.format_exc()}cannot write a part: {error}")

    def _announce_entries(self, timeout: float | None) -> list[_Entry]:
        """Wait for entries, tell the worker of those before the part's end, and return them. A timeout ends the part."""
        with self._changed:
            if not self._changed.wait_for(lambda: self._queue, timeout):
                self._enqueue(None)
            self._changed.wait_for(lambda: not self._may_gather, _GATHER_SECONDS)
            outcomes = list(itertools.takewhile(bool, self._queue))
        if not outcomes:
            return [None]
        self._channel.send("\n".join(to_json(_to_line(outcome)) for outcome in outcomes if outcome))
        return outcomes

    def _write_parts(self) -> None:
        part, due, first_at = None, 0.0, 0.0
        writeback = Writeback()
        announced: collections.deque[_Entry] = collections.deque()
        while True:
            if not announced:
                announced += self._announce_entries(due - time.monotonic() if part else None)
            entry = announced.popleft()  # it stays in the queue until it is written
            rows, now = entry if isinstance(entry, Rows) else None, time.monotonic()
            if part and (entry is None or now >= due or (rows and not part.accepts(rows))):
                self._channel.send(to_json({"part": part.close(), "times": self._take_times()}))
                part = None
            if rows:
                if not part:
                    part = PartFile(self._folder, writeback)
                    first_at = first_at or now
                    due = now + min(max((now - first_at) * _OPEN_SHARE, _MIN_OPEN_SECONDS), _MAX_OPEN_SECONDS)
                part.append(rows)
            with self._changed:
                self._queue.popleft()
                self._queued_bytes -= _measure_rows(rows) if rows else 0
                self._changed.notify_all()


def _measure_rows(rows: Rows) -> int:
    return measure_memory(rows.table) + sum(len(file.content) for file in rows.files)


def _to_line(outcome: Rows | Mapping[int, str]) -> dict[str, Any]:
    if not isinstance(outcome, Rows):
        return {"done": [[number, None, error] for number, error in outcome.items()]}
    runs: list[int] = []
    append_runs(runs, outcome.ids)
    return {"computed": runs} | ({"warning": outcome.warning} if outcome.warning else {})
