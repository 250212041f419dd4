# SPDX-License-Identifier: Apache-2.0
"""Permits of limits, for threads and coroutines."""

from __future__ import annotations

import contextlib
import functools
import itertools
import math
import os
import threading
import time
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any

from ._errors import VolleyError
from ._task import Channel, in_task, to_json

_MAX_LIMITS_OF_PERMIT = 8
# The id of a refund. The worker refuses that of a permit which it no longer knows, and this is of no use to the program.
_REFUND_ID = 0


class Permit:
    """One use under a limit. `token` is the fencing token of a slot, and `lost` turns true when that is taken away."""

    def __init__(self, broker: _Broker | None, reply: dict[str, Any]) -> None:
        self._broker, self._number = broker, reply.get("permit", 0)
        self._expires_at: float = time.monotonic() + (reply.get("good_ms") or math.inf) / 1000
        self.token: int | None = next(iter(reply.get("tokens", {}).values()), None)
        self.lost = False

    def report(self, status: int | None = None, retry_after: float | str | None = None, reason: str = "", **used: int) -> None:
        """Tell the limit the API's response, report(429, retry_after=30, reason=body), or the real cost: report(tokens=350)."""
        fields = {"permit": self._number, "status": status, "retry_after": retry_after and str(retry_after), "used": used}
        fields["reason"] = str(reason)[:4096]  # a whole page would exceed the longest line
        if self._broker:
            self._broker.send({"report": {name: value for name, value in fields.items() if value}})

    def _refund(self) -> None:
        if self._broker:
            self._broker.send({"id": _REFUND_ID, "report": {"permit": self._number, "unused": True}})
        self._release()

    def _release(self) -> None:
        if self._broker:
            self._broker.slots.pop(self._number, None)
            self._broker.send({"release": self._number})


class _Broker:
    """The connection on which a process asks for all its permits, since a task may open only 128."""

    def __init__(self) -> None:
        self.slots: dict[int, Permit] = {}
        self._channel: Channel | None = None
        self._waiting: dict[int, Future[Permit | None]] = {}
        self._ids = itertools.count(1)
        self._lock = threading.Lock()

    def request_permit(self, request: dict[str, Any]) -> Future[Permit | None]:
        """The result is None if the worker was replaced meanwhile."""
        future: Future[Permit | None] = Future()
        with self._lock:
            if self._channel is None:
                self._channel = Channel()
                threading.Thread(target=self._read_replies, args=(self._channel,), name="volley", daemon=True).start()
            number = next(self._ids)
            self._waiting[number] = future
            self.send({"id": number, "acquire": request})
        return future

    def send(self, message: object) -> None:
        with contextlib.suppress(ConnectionError):  # the reader notices it
            if self._channel:
                self._channel.send(to_json(message))

    def _read_replies(self, channel: Channel) -> None:
        with contextlib.suppress(ConnectionError):
            while True:
                self._handle_reply(channel.receive())
        _get_broker.cache_clear()  # the next worker numbers its permits anew
        with self._lock:
            self._channel, waiting, self._waiting = None, self._waiting, {}
        for permit in list(self.slots.values()):
            permit.lost = True
        for future in waiting.values():
            future.set_result(None)

    def _handle_reply(self, reply: dict[str, Any]) -> None:
        future = self._waiting.pop(reply.get("id", 0), None)
        if future and "error" in reply:
            future.set_exception(VolleyError(reply["error"]))
        elif future:
            permit = Permit(self, reply)
            if permit.token is not None:
                self.slots[reply["permit"]] = permit
            future.set_result(permit)
        elif "error" in reply and reply.get("id") != _REFUND_ID:
            from ._warnings import current_log  # a task should start quickly

            current_log().warn("permit-report-refused", "", f"volley.limit: {reply['error']}", stacklevel=1)
        elif lost := self.slots.get(reply.get("lost", 0)):
            lost.lost = True


_get_broker = functools.cache(_Broker)
os.register_at_fork(after_in_child=_get_broker.cache_clear)

# The permits of the `with` blocks that this thread or coroutine is in, so that many can share one `limit`.
_held: ContextVar[tuple[tuple[limit, Permit], ...]] = ContextVar("volley.limit", default=())


def _refund_unused(future: Future[Permit | None]) -> None:
    if not future.exception() and (permit := future.result()):
        permit._refund()


class limit:
    """Wait for a permit of a limit, and hold it for a `with` or `async with` block. Outside a task, do not wait.

    `key` is for a limit per key, and `costs` are in its other dimensions: limit("llm", tokens=1800).
    """

    def __init__(self, name: str, /, *, key: str | None = None, **costs: float) -> None:
        self._request: dict[str, Any] = {dimension: math.ceil(cost) for dimension, cost in costs.items()}
        self._request |= {"limit": name, "key": key} if key else {"limit": name}
        self._name, self._key = name, key

    def __enter__(self) -> Permit:
        permit = None
        while permit is None:
            future = self._request_permit()
            try:
                permit = self._hold_unless_expired(future.result())
            finally:
                if permit is None:
                    future.add_done_callback(_refund_unused)
        return permit

    async def __aenter__(self) -> Permit:
        import asyncio

        from ._permit_window import find_window

        permit, window = None, find_window(self._name, self._key)
        while permit is None:
            async with window:
                future = self._request_permit()
                try:
                    permit = self._hold_unless_expired(await asyncio.shield(asyncio.wrap_future(future)))
                    window.resize(was_in_time=permit is not None)
                finally:
                    if permit is None:
                        future.add_done_callback(_refund_unused)
        return permit

    def __exit__(self, kind: object, *_: object) -> None:
        permit = next(permit for owner, permit in reversed(_held.get()) if owner is self)
        _held.set(tuple(entry for entry in _held.get() if entry[1] is not permit))
        permit._release()
        if permit.lost and kind is None:
            raise VolleyError(f"the slot of the limit {self._name} was lost while it was in use")

    async def __aexit__(self, kind: object, *_: object) -> None:
        self.__exit__(kind)

    def _request_permit(self) -> Future[Permit | None]:
        if in_task():
            return _get_broker().request_permit(self._request)
        granted: Future[Permit | None] = Future()
        granted.set_result(Permit(None, {}))
        return granted

    def _hold_unless_expired(self, permit: Permit | None) -> Permit | None:
        if permit is None or time.monotonic() > permit._expires_at:
            return None
        _held.set((*_held.get(), (self, permit)))
        return permit


def join_limits(limits: list[limit]) -> list[limit]:
    """Ask for one permit under all limits if possible. Of separate permits, the first may expire during the wait for the next."""
    names = [one._name for one in limits]
    if not 1 < len(set(names)) == len(names) <= _MAX_LIMITS_OF_PERMIT:
        return limits
    joined = limit(" and ".join(names))
    joined._request = {"limits": [one._request for one in limits]}
    return [joined]
