# SPDX-License-Identifier: Apache-2.0
"""Counts where the time of a process goes."""

from __future__ import annotations

import threading
import time

# "failures" is the work that bad records cause, such as preparing again. It is not reported: more threads are no remedy for it.
_STAGES = ("model", "writing", "failures", "preparing", "reading")


class StageClock:
    """Each moment counts for the first of _STAGES that a caller is in, so waiting counts only while no call is in the model."""

    def __init__(self, otherwise: str) -> None:
        self._otherwise = otherwise
        self._lock = threading.Lock()
        self._callers, self._seconds = dict.fromkeys(_STAGES, 0), dict.fromkeys(_STAGES, 0.0)
        self._since = time.monotonic()
        self._stages = {name: _Stage(self, name) for name in _STAGES}

    def measure(self, stage: str) -> _Stage:
        return self._stages[stage]

    def add_callers(self, stage: str, count: int) -> None:
        with self._lock:
            self._count_elapsed()
            self._callers[stage] += count

    def take_times(self) -> dict[str, float]:
        """Return the seconds since the last call."""
        with self._lock:
            self._count_elapsed()
            seconds, self._seconds = self._seconds, dict.fromkeys(_STAGES, 0.0)
        del seconds["failures"]
        return seconds

    def _count_elapsed(self) -> None:
        now = time.monotonic()
        self._seconds[next(filter(self._callers.get, _STAGES), self._otherwise)] += now - self._since
        self._since = now


class _Stage:
    """Counts the callers in a `with`. Each batch passes four, and contextlib would make a generator for each."""

    def __init__(self, clock: StageClock, name: str) -> None:
        self._clock = clock
        self._name = name

    def __enter__(self) -> None:
        self._clock.add_callers(self._name, 1)

    def __exit__(self, *error: object) -> None:
        self._clock.add_callers(self._name, -1)
