# SPDX-License-Identifier: Apache-2.0
"""Reads and prepares batches ahead of the model."""

from __future__ import annotations

import math
import sys
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from .preparer import Prepared
from .rows import Records
from .stage_clock import StageClock

_DEFAULT_THREADS, _DEFAULT_BYTES = 16, 1 << 30
_MIN_AHEAD, _FIRST_AHEAD = 2, 4
# The work that is kept ready beyond what reading and preparing take, since the worker may have to get a task first.
_RESERVE_SECONDS = 0.1
# Waking a thread and the worker for each batch can cost as much as a fast model. So about this much work is fetched at a time.
_BURST_SECONDS = 0.05
# With each batch, the longest time and the largest size so far count this much less.
_DECAY = 0.98


class Prefetcher:
    """Stays only as far ahead as the model needs: what it holds takes memory, and no other process can work on it.

    `fetch` returns the next records and the seconds that reading them took, or None at the end. It is told how many batches
    will be fetched in a row. `prepare` runs in up to `threads` threads; with 0, in the thread that fetches.
    """

    def __init__(
        self,
        fetch: Callable[[int], tuple[Records, float] | None],
        prepare: Callable[[Records], list[Prepared]],
        threads: int | None,
        clock: StageClock,
    ) -> None:
        self._fetch, self._prepare, self._clock = fetch, prepare, clock
        self._pool = None if threads == 0 else ThreadPoolExecutor(threads or _DEFAULT_THREADS, "volley")
        self._max_ahead = (threads or _DEFAULT_THREADS) + _MIN_AHEAD
        self._max_bytes = sys.maxsize if threads else _DEFAULT_BYTES
        self._changed = threading.Condition()
        self._ready: dict[int, list[Prepared]] = {}  # by the number of the batch
        self._fetched = self._taken = 0
        self._has_ended = False
        self._error: BaseException | None = None
        self._lead_seconds = self._model_seconds = self._taken_at = self._batch_bytes = 0.0
        threading.Thread(target=self._forward_error, args=(self._fetch_batches,), name="volley", daemon=True).start()

    def take_batch(self) -> list[Prepared] | None:
        """Return the next batch, in pieces if it cannot be prepared as one, or None at the end.

        No batch overtakes another, since the worker's timeout runs for the oldest.
        """
        with self._changed:
            if self._taken_at:
                seconds = time.monotonic() - self._taken_at
                self._model_seconds = min(seconds, 2 * self._model_seconds or seconds)
                self._wake_fetcher()
            self._changed.wait_for(lambda: self._taken in self._ready or self._error or (self._has_ended and self._taken == self._fetched))
            if self._error:
                raise self._error
            if not self._ready:
                return None
            self._taken += 1
            self._taken_at = time.monotonic()
            self._wake_fetcher()
            return self._ready.pop(self._taken - 1)

    def is_in_burst(self) -> bool:
        """Report whether the model is fast, and has its next batch."""
        with self._changed:
            return bool(self._ready) and self._count_burst() > 1

    def prepare_halves(self, records: Records) -> list[Prepared]:
        """Prepare a batch again, in halves. The pool does it, so that one thread stays one thread."""
        with self._clock.measure("failures"):
            halves = self._pool.map(self._prepare, records.halve()) if self._pool else map(self._prepare, records.halve())
            return [piece for pieces in halves for piece in pieces]

    def _count_wanted(self) -> int:
        wanted = _FIRST_AHEAD if self._pool else _MIN_AHEAD
        if self._model_seconds:
            wanted = math.ceil((self._lead_seconds + _RESERVE_SECONDS) / self._model_seconds) + 1
        return max(_MIN_AHEAD, min(wanted, self._max_ahead, int(self._max_bytes / (self._batch_bytes + 1))))

    def _count_burst(self) -> int:
        """Threads that prepare get each batch as soon as there is room, or some would be idle."""
        if self._pool or not self._model_seconds:
            return 1
        return max(1, min(int(_BURST_SECONDS / self._model_seconds), self._count_wanted() // 2))

    def _count_room(self) -> int:
        return self._count_wanted() - (self._fetched - self._taken)

    def _has_room_for_burst(self) -> bool:
        return self._count_room() >= self._count_burst()

    def _wake_fetcher(self) -> None:
        if self._has_room_for_burst():
            self._changed.notify_all()

    def _await_room(self) -> int:
        """Return how many batches to fetch in a row: one while reading is behind, so that other processes get the rest."""
        with self._changed:
            if self._count_room() > 0 and len(self._ready) < self._count_burst():
                return 1
            self._changed.wait_for(self._has_room_for_burst)
            return self._count_burst()

    def _forward_error(self, work: Callable[..., None], *arguments: object) -> None:
        try:
            work(*arguments)
        except BaseException as error:
            with self._changed:
                self._error = error
                self._changed.notify_all()

    def _fetch_batches(self) -> None:
        in_a_row = 1
        while fetched := self._fetch(in_a_row):
            with self._changed:
                number, self._fetched = self._fetched, self._fetched + 1
            if self._pool:
                self._pool.submit(self._forward_error, self._prepare_batch, number, *fetched)
            else:
                self._prepare_batch(number, *fetched)
            in_a_row -= 1
            if not in_a_row:
                in_a_row = self._await_room()
        with self._changed:
            self._has_ended = True
            self._changed.notify_all()

    def _prepare_batch(self, number: int, records: Records, reading_seconds: float) -> None:
        started_at = time.monotonic()
        with self._clock.measure("preparing" if self._pool else "reading"):
            pieces = self._prepare(records)
        size = records.table.nbytes
        size += sum(_estimate_bytes(piece.argument) for piece in pieces) if self._pool else size  # without `prepare`, a copy
        with self._changed:
            self._lead_seconds = max(reading_seconds + time.monotonic() - started_at, self._lead_seconds * _DECAY)
            self._batch_bytes = max(size, self._batch_bytes * _DECAY)
            self._ready[number] = pieces
            self._changed.notify_all()


def _estimate_bytes(value: Any, depth: int = 5) -> int:
    """Estimate the memory of arrays, tensors, images and texts in containers, from a few entries of each list."""
    if depth == 0 or isinstance(value, str | bytes | int | float):
        return sys.getsizeof(value)
    if isinstance(value, Mapping):
        return sum(_estimate_bytes(member, depth - 1) for member in value.values())
    if isinstance(value, list | tuple) or (getattr(getattr(value, "dtype", None), "hasobject", False) and value.ndim):
        sample = value[:: len(value) // 4 + 1]
        return sum(_estimate_bytes(entry, depth - 1) for entry in sample) * len(value) // max(len(sample), 1)
    if hasattr(value, "getbands"):  # Pillow
        return int(value.width * value.height * 4)
    try:
        return int(value.nbytes)
    except Exception:  # a sparse tensor raises a RuntimeError
        return sys.getsizeof(value) + _estimate_bytes(getattr(value, "__dict__", ""), depth - 1)
