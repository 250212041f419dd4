# SPDX-License-Identifier: Apache-2.0
"""The records of a warm program."""

from __future__ import annotations

import collections
import functools
import itertools
import json
import os
import sys
import threading
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from ._answer_watch import AnswerWatch, list_program_threads
from ._errors import VolleyError
from ._packed_floats import to_packed_json
from ._task import Channel, in_task, to_json
from ._tracebacks import format_trace

if TYPE_CHECKING:
    from ._batches.item_parts import ItemParts


class Batch(list[dict[str, Any]]):
    """Records that need one answer: `done` or `fail`.

    After an exception in `with batch:` the loop goes on, and gets the records again in halves, until the one that raises fails alone.
    """

    def __init__(self, records: list[dict[str, Any]], first: int, channel: Channel | None) -> None:
        super().__init__(records)
        self._ids, self._channel = range(first, first + len(records)), channel
        self._source: _Source | None = None
        self._lines: list[str] = []  # of standard input
        self._is_answered = False

    def done(self, rows: Iterable[Any]) -> None:
        """Answer each record, in order: with a dict, an exception that fails it, or a value for the column `value`.

        Or answer all with columns: a dict of arrays or lists, a DataFrame, or an Arrow table.
        """
        if self._is_answered:
            raise VolleyError("the batch is already answered")
        parts = self._source.parts if self._source else None
        columns = _to_columns(rows, len(self._ids))
        if parts and columns:
            parts.write_columns(self._ids.start, columns)
            self._note_answer()
            return
        rows = _to_rows(columns) if columns else list(rows)
        if len(rows) != len(self._ids):
            raise ValueError(f"{len(rows)} rows for a batch of {len(self._ids)} records")
        answers = list(map(_to_answer, self._ids, rows))
        if parts:
            parts.write_answers(self._ids.start, answers)
        elif self._channel:
            self._channel.send(to_packed_json({"done": answers}))
        else:
            print("\n".join(to_json({"error": error[0]} if error else row) for _, row, *error in answers), flush=True)
        self._note_answer()

    def fail(self, error: Exception | str) -> None:
        """Fail all records of the batch."""
        self.done([VolleyError(error) if isinstance(error, str) else error] * len(self._ids))

    def __enter__(self) -> Batch:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> bool:
        if self._is_answered or not isinstance(error, Exception):
            return False
        if len(self._ids) > 1 and self._source and self._source.can_split():
            print(f"a batch of {len(self._ids)} records is halved after {_describe_error(error)}", file=sys.stderr)
            self._source.split_batch(self, _describe_error(error))
            self._note_answer()
        else:
            print(format_trace(error), file=sys.stderr)
            self.fail(error)
        return True

    def _note_answer(self) -> None:
        self._is_answered = True
        if self._source:
            self._source.watch.note_answer(self._ids.start)

    def _check_answered(self) -> None:
        if not self._is_answered:  # the worker would wait for it, and the program for the worker
            raise VolleyError("call done() or fail() of a batch before the loop takes the next; for several at once, run several loops")


def _to_columns(given: Any, count: int) -> dict[str, Any] | None:
    """Return the columns of an answer, or None if it has rows."""
    if hasattr(given, "columns"):
        given = {name: given[name] for name in getattr(given, "column_names", given.columns)}
    if not isinstance(given, Mapping | str):
        return None
    if isinstance(given, str) or not given or not all(_is_column(values, count) for values in given.values()):
        raise TypeError(f"done() takes a row for each record, as in done([row]), or columns of {count} values each")
    if any(hasattr(values, "iloc") and list(values.index) != list(range(count)) for values in given.values()):
        raise ValueError("done() takes a DataFrame in the order of the batch, with the index 0, 1, …")
    return dict(given)


def _is_column(values: Any, count: int) -> bool:
    return hasattr(values, "__len__") and not isinstance(values, str | bytes | Mapping | set) and len(values) == count


def _to_rows(columns: dict[str, Any]) -> list[dict[str, Any]]:
    lists = [values.to_pylist() if hasattr(values, "to_pylist") else values for values in columns.values()]
    return [dict(zip(columns, row, strict=True)) for row in zip(*lists, strict=True)]


def _describe_error(error: BaseException) -> str:
    return (str(error) if type(error) is VolleyError else f"{type(error).__name__}: {error}") or "failed"


def _to_answer(number: int, row: object) -> list[Any]:
    if isinstance(row, BaseException):
        return [number, None, _describe_error(row)]
    return [number, row if isinstance(row, dict) else {"value": row}]


class _Source:
    """The worker, or standard input. All loops of a process take turns at it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._has_ended = False
        self._channel = Channel() if in_task() else None
        self._halves: collections.deque[list[str]] = collections.deque()  # of standard input
        self.parts = _open_parts() if in_task() and os.environ.get("VOLLEY_PARTS_DIR") else None
        self.watch = AnswerWatch()
        if not in_task() and sys.stdin.isatty():
            print("volley.items: outside a task, records come from standard input: a JSON object a line", file=sys.stderr)

    def take_batch(self, size: int) -> Batch | None:
        with self._lock:
            if self._has_ended:
                return None
            batch = self._ask_worker(self._channel, size) if self._channel else self._read_input(size)
            batch._source, self._has_ended = self, not batch
            return batch or None

    def _ask_worker(self, channel: Channel, size: int) -> Batch:
        channel.send(to_json({"next": size, "references": True, "values": True} if self.parts else {"next": size}))
        reply = channel.receive()
        if "error" in reply:
            raise VolleyError(f"volley.items, which needs a map with `serve: true`: {reply['error']}")
        if self.parts and "records" in reply:
            self.parts.hold_batch(reply)
        return Batch(reply.get("records", []), reply.get("first", 0), channel)

    def _read_input(self, size: int) -> Batch:
        lines = self._halves.popleft() if self._halves else list(itertools.islice(filter(str.strip, sys.stdin), size))
        batch = Batch(list(map(_parse_record, lines)), 0, None)
        batch._lines = lines
        return batch

    def can_split(self) -> bool:
        """By hand, a loop in another thread may end before it has seen the halves."""
        return self._channel is not None or (not self._has_ended and not self._lock.locked())

    def split_batch(self, batch: Batch, error: str) -> None:
        if self.parts:
            self.parts.release_batch(batch._ids.start)
        if self._channel:
            self._channel.send(to_json({"split": {"first": batch._ids.start, "error": error}}))
        else:
            middle = len(batch._lines) // 2
            self._halves.extendleft([batch._lines[middle:], batch._lines[:middle]])

    def leave_batch(self, batch: Batch) -> None:
        """A loop goes on without an answer. Only another thread can still give it."""
        if len(list_program_threads()) == 1:
            batch._check_answered()
        elif self._channel:
            self.watch.add_batch(batch._ids.start, batch)
            if batch._is_answered:  # meanwhile
                self.watch.note_answer(batch._ids.start)

    def deliver_batch(self, size: int, future: Future[Batch | None]) -> None:
        future.set_running_or_notify_cancel()
        try:
            future.set_result(self.take_batch(size))
        except Exception as error:
            future.set_exception(error)


def _open_parts() -> ItemParts:
    from ._batches.libraries import require_libraries

    require_libraries("a job with `writer: tasks`")
    from ._batches.item_parts import ItemParts

    return ItemParts()


def _parse_record(line: str) -> Any:
    try:
        return json.loads(line.encode(errors="surrogatepass"))  # it reads bytes as utf-8-sig
    except ValueError:
        raise VolleyError(f"standard input needs a JSON object a line, and has {line.strip()[:80]!r}") from None


_get_source = functools.cache(_Source)
_source_lock = threading.Lock()


class items:
    """The records of a map with `serve: true` in batches of up to `batch`, for `for` and `async for`.

    Threads and coroutines may each run a loop, and a thread may pass its batches on to others.
    Outside a task, records are JSON lines on standard input, and rows are printed.
    """

    def __init__(self, batch: int = 1) -> None:
        if batch < 1:
            raise ValueError(f"batch is {batch}: want 1 or more")
        self._size = batch
        with _source_lock:
            self._source = _get_source()

    def __iter__(self) -> Iterator[Batch]:
        while batch := self._source.take_batch(self._size):
            yield batch
            if not batch._is_answered:
                self._source.leave_batch(batch)

    async def __aiter__(self) -> AsyncIterator[Batch]:
        import asyncio

        while True:
            # Not a thread of the loop's pool: it would starve other work there, and keep a failed program from exiting.
            future: Future[Batch | None] = Future()
            threading.Thread(target=self._source.deliver_batch, args=(self._size, future), name="volley", daemon=True).start()
            batch = await asyncio.wrap_future(future)
            if batch is None:
                return
            yield batch
            # A loop answers each batch before it takes the next, so a program needs one loop for each call in flight.
            batch._check_answered()
