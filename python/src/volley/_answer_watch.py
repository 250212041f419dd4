# SPDX-License-Identifier: Apache-2.0
"""Notices a batch of `items` that will never be answered: the worker would wait for it, and the program for the worker."""

from __future__ import annotations

import sys
import threading
import time
import traceback
import weakref
from types import FrameType

from ._exit import exit_process

_LOOK_SECONDS = 0.5
# A batch counts as forgotten after so many looks without an answer: if all threads have waited for each other, and in any case.
_IDLE_LOOKS, _MAX_LOOKS = 10, 1200


def list_program_threads() -> list[threading.Thread]:
    return [thread for thread in threading.enumerate() if not thread.name.startswith("volley")]


class AnswerWatch:
    """Watches the batches that a loop has left to other threads, and ends the process if one is forgotten."""

    def __init__(self) -> None:
        self._open: dict[int, weakref.ref[object]] = {}
        self._looks = self._idle_looks = 0
        self._started = threading.Lock()

    def add_batch(self, first: int, batch: object) -> None:
        self._open[first] = weakref.ref(batch)
        if self._started.acquire(blocking=False):
            threading.Thread(target=self._watch_batches, name="volley", daemon=True).start()

    def note_answer(self, first: int) -> None:
        self._open.pop(first, None)
        self._looks = self._idle_looks = 0

    def _watch_batches(self) -> None:
        while True:
            time.sleep(_LOOK_SECONDS)
            sign = self._find_sign()
            if sign:
                exit_process(f"volley.items: {sign}: call done() or fail() of each batch")

    def _find_sign(self) -> str | None:
        if not self._open:
            return None
        if any(batch() is None and first in self._open for first, batch in self._open.copy().items()):
            return "a batch was dropped without an answer"
        frames = sys._current_frames()
        is_idle = all(_is_idle(frames[thread.ident], thread.daemon) for thread in list_program_threads() if thread.ident in frames)
        self._looks, self._idle_looks = self._looks + 1, self._idle_looks + 1 if is_idle else 0
        if self._idle_looks >= _IDLE_LOOKS:
            return "a batch has no answer, and all threads wait"
        return f"no batch was answered for {_MAX_LOOKS * _LOOK_SECONDS:.0f} s" if self._looks >= _MAX_LOOKS else None


def _is_idle(top: FrameType, is_daemon: bool) -> bool:
    """Report whether a thread waits for records or for another thread. A library's daemon that wakes now and then does too."""
    calls = [f"{frame.f_globals.get('__name__')}.{frame.f_code.co_name}" for frame, _ in traceback.walk_stack(top)]
    if any(call.startswith("volley.") for call in calls):
        return "volley._items.take_batch" in calls
    if calls[0] == "threading.wait":  # native code may set a future or an event, so those do not count
        return calls[1].startswith("queue.") or (is_daemon and top.f_locals.get("timeout") is not None)
    return calls[0].startswith("threading.") or calls[0] == "concurrent.futures.thread._worker"
