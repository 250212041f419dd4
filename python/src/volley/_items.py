# SPDX-License-Identifier: Apache-2.0
"""The records of a warm program."""

from __future__ import annotations

import functools
import itertools
import json
import sys
import threading
import traceback
from collections.abc import AsyncIterator, Iterable, Iterator
from concurrent.futures import Future
from typing import Any

from ._errors import VolleyError
from ._task import Channel, in_task, to_json


class Batch(list[dict[str, Any]]):
    """Records that need one answer: `done` or `fail`. In `with batch:`, an exception fails them, and the loop goes on."""

    def __init__(self, records: list[dict[str, Any]], first: int, channel: Channel | None) -> None:
        super().__init__(records)
        self._ids, self._channel = range(first, first + len(records)), channel
        self._is_answered = False

    def done(self, rows: Iterable[Any]) -> None:
        """Answer each record, in order: with a dict, an exception that fails it, or a value for the column `value`."""
        if isinstance(rows, dict | str):
            raise TypeError("done() takes a row for each record: write done([row])")
        rows = list(rows)
        if len(rows) != len(self._ids):
            raise ValueError(f"{len(rows)} rows for a batch of {len(self._ids)} records")
        if self._is_answered:
            raise VolleyError("the batch is already answered")
        answers = list(map(_to_answer, self._ids, rows))
        if self._channel:
            self._channel.send(to_json({"done": answers}))
        else:
            print("\n".join(to_json({"error": error[0]} if error else row) for _, row, *error in answers), flush=True)
        self._is_answered = True

    def fail(self, error: Exception | str) -> None:
        """Fail all records of the batch."""
        self.done([VolleyError(error) if isinstance(error, str) else error] * len(self._ids))

    def __enter__(self) -> Batch:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> bool:
        if self._is_answered or not isinstance(error, Exception):
            return False
        traceback.print_exception(error)
        self.fail(error)
        return True

    def _check_answered(self) -> None:
        if not self._is_answered:  # the worker would wait for it, and the program for the worker
            raise VolleyError("call done() or fail() of a batch before the loop takes the next; for several at once, run several loops")


def _to_answer(number: int, row: object) -> list[Any]:
    if isinstance(row, BaseException):
        return [number, None, (str(row) if type(row) is VolleyError else f"{type(row).__name__}: {row}") or "failed"]
    return [number, row if isinstance(row, dict) else {"value": row}]


class _Source:
    """The worker, or standard input. All loops of a process take turns at it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._has_ended = False
        self._channel = Channel() if in_task() else None
        if not in_task() and sys.stdin.isatty():
            print("volley.items: outside a task, records come from standard input: a JSON object a line", file=sys.stderr)

    def take_batch(self, size: int) -> Batch | None:
        with self._lock:
            if self._has_ended:
                return None
            if self._channel:
                self._channel.send(to_json({"next": size}))
                reply = self._channel.receive()
            else:
                reply = {"first": 0, "records": list(map(_parse_record, itertools.islice(filter(str.strip, sys.stdin), size)))}
            if "error" in reply:
                raise VolleyError(f"volley.items, which needs a map with `serve: true`: {reply['error']}")
            self._has_ended = not reply.get("records")
            return None if self._has_ended else Batch(reply["records"], reply["first"], self._channel)

    def deliver_batch(self, size: int, future: Future[Batch | None]) -> None:
        future.set_running_or_notify_cancel()
        try:
            future.set_result(self.take_batch(size))
        except Exception as error:
            future.set_exception(error)


def _parse_record(line: str) -> Any:
    try:
        return json.loads(line.removeprefix("\ufeff"))
    except ValueError:
        raise VolleyError(f"standard input needs a JSON object a line, and has {line.strip()[:80]!r}") from None


_get_source = functools.cache(_Source)
_source_lock = threading.Lock()


class items:
    """The records of a map with `serve: true` in batches of up to `batch`, for `for` and `async for`.

    Threads and coroutines may each run a loop. Outside a task, records are JSON lines on standard input, and rows are printed.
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
            batch._check_answered()

    async def __aiter__(self) -> AsyncIterator[Batch]:
        import asyncio

        while True:
            # Not a thread of the loop's pool: it would starve other work there, and keep a failed program from exiting.
            future: Future[Batch | None] = Future()
            threading.Thread(target=self._source.deliver_batch, args=(self._size, future), daemon=True).start()
            batch = await asyncio.wrap_future(future)
            if batch is None:
                return
            yield batch
            batch._check_answered()
