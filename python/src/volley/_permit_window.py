# SPDX-License-Identifier: Apache-2.0
"""Keeps an event loop from asking for more permits at once than it can begin to use in their time."""

from __future__ import annotations

import asyncio
import collections
import weakref

_FIRST_SIZE, _MAX_SIZE, _GROWTH = 4.0, 256.0, 0.125


class PermitWindow:
    """A semaphore for requests. It grows with each permit that comes in time, and halves with each that has expired."""

    def __init__(self) -> None:
        self._size, self._asking = _FIRST_SIZE, 0
        self._turns: collections.deque[asyncio.Future[None]] = collections.deque()

    def resize(self, *, was_in_time: bool) -> None:
        self._size = min(self._size + _GROWTH, _MAX_SIZE) if was_in_time else max(self._size / 2, 1)

    async def __aenter__(self) -> None:
        turn = asyncio.get_running_loop().create_future()
        self._turns.append(turn)
        self._admit_waiting()
        try:
            await turn
        except asyncio.CancelledError:
            if not turn.cancelled():  # it had been admitted
                await self.__aexit__()
            raise

    async def __aexit__(self, *_: object) -> None:
        self._asking -= 1
        self._admit_waiting()

    def _admit_waiting(self) -> None:
        while self._turns and self._asking < int(self._size):
            turn = self._turns.popleft()
            if not turn.cancelled():
                self._asking += 1
                turn.set_result(None)


_windows: weakref.WeakValueDictionary[object, PermitWindow] = weakref.WeakValueDictionary()


def find_window(limit: str, key: str | None) -> PermitWindow:
    """Return the running loop's window for a limit. It lasts while a coroutine waits: a crawler has very many keys."""
    return _windows.setdefault((asyncio.get_running_loop(), limit, key), PermitWindow())
