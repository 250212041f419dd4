# SPDX-License-Identifier: Apache-2.0
"""Follows a job through `volley run` or `volley wait`."""

from __future__ import annotations

import dataclasses
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

from ._connection import Connection
from ._plan import Plan
from ._progress import Progress, parse_progress, print_message

EventHandler = Callable[[dict[str, Any]], None]


class Follower:
    """Reads the events of a command in a thread, so that the job goes on while the script does something else.

    With `on_event`, the caller turns the failures of tasks into exceptions, so they are not printed. A plan that
    repeats and drops nothing is printed only with `shows_any_plan`.
    """

    def __init__(self, connection: Connection, *, on_event: EventHandler | None = None, shows_any_plan: bool = False) -> None:
        self.connection = connection
        self.pid = os.getpid()
        self.latest: Progress | None = None
        self.plan: Plan | None = None
        self.output = ""
        self.has_exited = False
        self.own_failure = ""
        """What has gone wrong with the ended job, apart from its tasks and records."""
        self._on_event = on_event
        self._highlights: list[str] = []
        self._shows_any_plan = shows_any_plan
        self._error: Exception | None = None
        self._changed = threading.Condition()
        threading.Thread(target=self._read_events, name="volley", daemon=True).start()

    def _read_events(self) -> None:
        try:
            for event in self.connection:
                self._handle_event(event)
        except Exception as error:  # watch raises it
            self._error = error
        with self._changed:
            self.has_exited = True
            self._changed.notify_all()

    def _handle_event(self, event: dict[str, Any]) -> None:
        if "progress" in event:
            with self._changed:
                self.latest = parse_progress(event["progress"])
                self._changed.notify_all()
        elif "plan" in event:
            self.plan = Plan(**event["plan"]["fields"])
            self._show_plan(dataclasses.replace(self.plan, text=event["plan"]["textWithoutHints"]), event["plan"]["isRoutine"])
        elif "stdout" in event:
            self.output += event["stdout"]
        elif "highlights" in event:
            self._show_highlights(event["highlights"])
        elif "ownFailure" in event:
            self.own_failure = event["ownFailure"]
        elif "taskFailure" in event and not self._on_event:
            print_message(event["taskFailure"])
        elif "stderr" in event:
            print_message(event["stderr"])
        if self._on_event:
            self._on_event(event)

    def unprinted_output(self) -> str:
        """Return the output without the lines that the script has printed already."""
        return "".join(line for line in self.output.splitlines(keepends=True) if line.strip() not in self._highlights)

    def _show_highlights(self, lines: list[str]) -> None:
        self._highlights += lines
        for line in lines:
            print_message(f"{line}\n")

    def _show_plan(self, plan: Plan, is_routine: bool) -> None:
        self.output += plan.text
        if self._shows_any_plan or not is_routine:
            print_message(f"{plan}\n")

    def watch(self, timeout: float | None = None) -> Iterator[Progress]:
        """Yield the progress when it has changed, until the command has exited."""
        deadline = None if timeout is None else time.monotonic() + timeout
        seen, has_exited = None, False
        while not has_exited:
            with self._changed:
                if self.latest == seen and not self.has_exited:
                    self._changed.wait(None if deadline is None else deadline - time.monotonic())
                now, has_exited = self.latest, self.has_exited
            if now is not None and now != seen:
                seen = now
                yield now
            if not has_exited and deadline is not None and time.monotonic() >= deadline:
                raise TimeoutError(f"the job has not ended after {timeout} s")
        if self._error:
            raise self._error

    def close(self) -> None:
        """Interrupt the command, and wait for its last event."""
        self.connection.close()
        if sys.is_finalizing():  # the thread no longer runs
            return
        with self._changed:
            self._changed.wait_for(lambda: self.has_exited)
