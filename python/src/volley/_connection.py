# SPDX-License-Identifier: Apache-2.0
"""Starts the volley program. cmd/internal/script describes the lines that it speaks."""

from __future__ import annotations

import atexit
import binascii
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from ._errors import VolleyError
from ._progress import print_message
from ._warnings import WarningLog

StrPath = str | os.PathLike[str]

# Exit statuses that tell how a job has ended: succeeded, failed, interrupted.
_OUTCOMES = (0, 1, 130)

_open_connections: set[Connection] = set()
# Keeps a fork from inheriting a pipe that is not yet in _open_connections.
_fork_lock = threading.RLock()


def find_program() -> str:
    """Return $VOLLEY_BINARY, else the program that was installed with this package, else the one on PATH."""
    name = os.environ.get("VOLLEY_BINARY") or "volley"
    packages = Path(__file__).parent.parent  # PREFIX/lib/python3.N/site-packages, or pip's --target
    folders = [packages / "bin", packages.parent.parent.parent / "bin", Path(sys.executable).parent, *os.get_exec_path()]
    program = shutil.which(name, path=os.pathsep.join(map(str, folders)))
    if program is None:
        raise VolleyError(f"the program {name} was not found: install the wheel of volley-batch, or set VOLLEY_BINARY")
    return os.path.abspath(program)


def call(*args: str, input: bytes = b"", cwd: StrPath | None = None, log: WarningLog | None = None) -> bytes:
    """Run a command that may be repeated, and return its output. Its messages and warnings are shown only with a `log`."""
    return binascii.a2b_base64(call_for_events(*args, input=input, cwd=cwd, log=log)["output"] or "")


def call_for_events(*args: str, input: bytes = b"", cwd: StrPath | None = None, log: WarningLog | None = None) -> dict[str, Any]:
    """Run a command as `call` does, and return its last event of each name."""
    events = {name: value for event in Connection(["call", *args], input.decode(), cwd, log) for name, value in event.items()}
    if log:
        print_message(events["stderr"])
    return events


class Connection:
    """A command that ends with this process at the latest. One thread must iterate over all its events; any may send."""

    def __init__(self, args: Sequence[str], input: str = "", cwd: StrPath | None = None, log: WarningLog | None = None) -> None:
        self._log = log
        self._send_lock = threading.Lock()
        with _fork_lock:
            # In a session of its own: terminals and Jupyter interrupt the whole process group.
            self._process = subprocess.Popen(
                [find_program(), "script", *args], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=cwd, start_new_session=True
            )
            assert self._process.stdin and self._process.stdout
            self._requests, self._events = self._process.stdin, self._process.stdout
            _open_connections.add(self)
        self.send({"input": input, **log.to_request()} if log else input)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        message = ""
        try:
            for line in self._events:
                event = json.loads(line) if line.endswith(b"\n") else {}  # cut off by a kill
                if self._log:
                    self._log.take_event(event)
                if "error" in event:
                    message = event["error"]
                else:
                    yield event
        finally:
            self.interrupt()
            with _fork_lock:
                _open_connections.discard(self)
                self._events.close()
            status = self._process.wait()
        if message or status not in _OUTCOMES:
            raise self._make_error(message.strip() or f"the volley process has ended with status {status}", status)

    def _make_error(self, message: str, status: int) -> VolleyError:
        error = VolleyError(message)
        error.status = status
        error.warnings = self._log.list_shown() if self._log else []
        return error

    def send(self, request: object) -> None:
        """Send a request, unless the command has ended: the iterator says why."""
        line = json.dumps(request).encode() + b"\n"
        with self._send_lock, contextlib.suppress(BrokenPipeError):
            if not self._requests.closed:
                self._requests.write(line)
                self._requests.flush()

    def interrupt(self) -> None:
        """Ask the command to end, as Ctrl-C does."""
        with self._send_lock, contextlib.suppress(BrokenPipeError):
            self._requests.close()

    def close(self) -> None:
        """Interrupt the command and wait for its end. Ctrl-C meanwhile kills its tasks."""
        if self not in _open_connections:
            return
        self.interrupt()
        try:
            self._process.wait()
        except KeyboardInterrupt:
            while self._process.poll() is None:  # it kills at its second signal
                self._process.send_signal(signal.SIGINT)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    self._process.wait(0.2)
            raise

    def _leave_to_parent(self) -> None:
        """Drop the pipes after a fork. Closing them would wait for locks of threads that are gone."""
        with open(os.devnull, "r+b") as null:
            for pipe in (self._requests, self._events):
                if not pipe.closed:
                    os.dup2(null.fileno(), pipe.fileno(), inheritable=False)


def _forget_connections() -> None:
    global _fork_lock
    _fork_lock = threading.RLock()
    while _open_connections:
        _open_connections.pop()._leave_to_parent()


@atexit.register
def _close_connections() -> None:
    connections = list(_open_connections)
    for connection in connections:
        connection.interrupt()
    for connection in connections:
        connection.close()


os.register_at_fork(before=lambda: _fork_lock.acquire(), after_in_parent=lambda: _fork_lock.release(), after_in_child=_forget_connections)
