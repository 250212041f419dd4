# SPDX-License-Identifier: Apache-2.0
"""Completes what a function has written. Its process serves many calls, so no exit does that after each."""

from __future__ import annotations

import atexit
import contextlib
import fcntl
import gc
import io
import json
import os
import queue
import stat
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

_BUFFERED = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)
# The threads of this package and of asyncio, by the start of their names, and that of tqdm, by its class.
_IDLE_NAMES = ("volley", "asyncio_")
_IDLE_CLASS = "TMonitor"
# At the exit, a daemon thread may take this long for one entry of its queue.
_ENTRY_SECONDS = 5
_POLL_SECONDS = 0.01


class Writers:
    """The files and threads that have come since it was made."""

    def __init__(self) -> None:
        self.has_exit_handlers = False
        self._inherited = _list_written_files()
        self._known: set[tuple[int, int]] = set()
        self._buffers: weakref.WeakSet[Any] = weakref.WeakSet()
        self._told = {"leftOpen": False, "writesLater": False}
        atexit.register(self._close)  # before the function's own handlers, so that it runs after them

    def flush(self) -> bool:
        """Write the buffers out, so that a later crash does not cut them. Return whether any file is open."""
        files = _list_written_files() - self._inherited
        if files - self._known:  # the search takes long in a large process
            self._buffers = weakref.WeakSet(_find_buffers(files))
        self._known = files
        for buffer in list(self._buffers):
            with contextlib.suppress(ValueError):  # closed since
                buffer.flush()
        return bool(files)

    def settle(self, send: Callable[[str], None]) -> None:
        """Call this before an answer. If files are whole only after the exit, the worker learns that it must wait for it."""
        now = {"leftOpen": self.flush(), "writesLater": self.has_exit_handlers or bool(_list_threads())}
        if now != self._told and "VOLLEY_SERVE_WRITERS" in os.environ:
            self._told = now
            send(json.dumps(now))

    def await_daemons(self) -> None:
        """Let daemon threads, such as that of TensorBoard, empty the queues that they read. An exit would not wait for them."""
        for thread in _list_threads():
            if thread.daemon:
                _await_queues(thread)

    def _close(self) -> None:
        if _list_written_files() - self._inherited:
            close_files()


def close_files() -> None:
    """Flush all files, and end those that are compressed. The interpreter may close a file before what writes into it."""
    objects = gc.get_objects()
    buffers = [value for value in objects if type(value) in _BUFFERED]
    packers = [value for value in objects if _is_packer(type(value))]
    for step in [*(buffer.flush for buffer in buffers), *(packer.close for packer in packers), *(buffer.flush for buffer in buffers)]:
        with contextlib.suppress(ValueError, BrokenPipeError):
            step()


def _is_packer(kind: type) -> bool:
    return kind.__name__ in ("ZipFile", "GzipFile", "BZ2File", "LZMAFile", "ZstdFile", "TarFile")


def _list_written_files() -> set[tuple[int, int]]:
    """Return the descriptor and inode of each file that is open for writing, without the parts of a table."""
    files = set()
    parts = os.environ.get("VOLLEY_PARTS_DIR")
    for descriptor in map(int, os.listdir("/dev/fd")):
        try:
            status = os.fstat(descriptor)
            is_file = stat.S_ISREG(status.st_mode) and status.st_nlink > 0
            is_written = is_file and fcntl.fcntl(descriptor, fcntl.F_GETFL) & os.O_ACCMODE != os.O_RDONLY
        except OSError:  # that of the listing
            continue
        if is_written and not (parts and _is_in_folder(descriptor, parts)):
            files.add((descriptor, status.st_ino))
    return files


def _is_in_folder(descriptor: int, folder: str) -> bool:
    try:
        return os.path.samefile(os.path.dirname(os.readlink(f"/dev/fd/{descriptor}")), folder)
    except OSError:  # macOS has no such links
        return False


def _find_buffers(files: set[tuple[int, int]]) -> Iterator[Any]:
    """Yield those that lead straight to one of the files. To flush a compressor would change its bytes."""
    descriptors = {descriptor for descriptor, _ in files}
    for value in [value for value in gc.get_objects() if type(value) in _BUFFERED]:
        with contextlib.suppress(ValueError):  # closed or detached
            raw = getattr(getattr(value, "buffer", value), "raw", None)
            if type(raw) is io.FileIO and raw.fileno() in descriptors:
                yield value


def _list_threads() -> list[threading.Thread]:
    others = (thread for thread in threading.enumerate() if thread is not threading.main_thread())
    return [thread for thread in others if not thread.name.startswith(_IDLE_NAMES) and type(thread).__name__ != _IDLE_CLASS]


def _await_queues(thread: threading.Thread) -> None:
    sizes: list[int] = []
    deadline = time.monotonic() + _ENTRY_SECONDS
    while time.monotonic() < deadline:
        time.sleep(_POLL_SECONDS)
        frames = list(_walk_stack(sys._current_frames().get(thread.ident or 0)))
        now = [waiting.qsize() for frame in frames for waiting in _find_read_queues(frame)]
        is_parked = any(frame.f_code is queue.Queue.get.__code__ for frame in frames)
        if not now or (is_parked and not any(now)):
            return
        if now != sizes:
            sizes = now
            deadline = time.monotonic() + _ENTRY_SECONDS


def _walk_stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame:
        yield frame
        frame = frame.f_back


def _find_read_queues(frame: FrameType) -> list[Any]:
    """Return the queues among the variables of a function that calls get() but not put(), and among the attributes of its `self`."""
    names = frame.f_code.co_names
    if "put" in names or {"get", "get_nowait"}.isdisjoint(names):
        return []
    attributes = getattr(frame.f_locals.get("self"), "__dict__", {})
    values = [*frame.f_locals.values(), *(holder.get(name) for holder in (frame.f_globals, attributes) for name in names)]
    return [value for value in values if issubclass(type(value), queue.Queue | queue.SimpleQueue)]
