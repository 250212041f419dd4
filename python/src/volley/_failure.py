# SPDX-License-Identifier: Apache-2.0
"""An exception on its way from a task to the script."""

from __future__ import annotations

import base64
import contextlib
from typing import NamedTuple

from ._brief_exception import dump_briefly
from ._pickling import Classes, RemoteError, RemoteTraceback, dumps, loads
from ._tracebacks import drop_last_error, format_trace

# The parts of a record's error, of which a worker keeps 4 KiB.
_MAX_SUMMARY_BYTES, _MAX_TRACE_BYTES, _MAX_EXCEPTION_BYTES = 500, 2400, 800
_MAX_BRIEF_BYTES, _MAX_TRACE_AND_EXCEPTION_BYTES = 1300, 3500
_EXCEPTION_MARK = "\npickle: "
_NOTE_MARK = "\nnote from volley: "


class Failure(NamedTuple):
    """An exception in a form that can always be sent. `exception` is its pickle, and `brief` a shortened one; both may be empty."""

    summary: str
    trace: str = ""
    exception: bytes = b""
    brief: bytes = b""
    note: str = ""  # what the worker knows of the cause

    @classmethod
    def capture(cls, error: BaseException, classes: Classes | None = None) -> Failure:
        summary, data = type(error).__name__, b""
        with contextlib.suppress(Exception):
            summary = " ".join(f"{summary}: {error}".splitlines())
            data = dumps(error, classes)
        brief = data if 0 < len(data) <= _MAX_EXCEPTION_BYTES else dump_briefly(error, classes, _MAX_BRIEF_BYTES)
        return cls(summary, format_trace(error), data or brief, brief)

    @classmethod
    def parse(cls, text: str) -> Failure:
        head, mark, data = text.rpartition(_EXCEPTION_MARK)
        head, _, note = (head if mark else text).partition(_NOTE_MARK)
        summary, _, trace = head.partition("\n")
        return cls(summary, trace, base64.b64decode(data) if mark else b"", note=note)

    def to_text(self) -> str:
        """Return the error of a record."""
        summary, trace = self.summary.encode(errors="replace"), self.trace.encode(errors="replace")
        data = base64.b64encode(self.brief)
        room = min(_MAX_TRACE_BYTES, _MAX_TRACE_AND_EXCEPTION_BYTES - len(data))
        if len(trace) > room:
            trace = trace[: room // 2] + b"\n  ...\n" + trace[-room // 2 :]
        return (summary[:_MAX_SUMMARY_BYTES] + b"\n" + trace + _EXCEPTION_MARK.encode() + data).decode(errors="ignore")

    def to_exception(self, place: str, classes: Classes | None = None) -> BaseException:
        error: BaseException
        try:
            error = loads(self.exception, classes)
        except Exception:
            error = RemoteError(self.summary)
        error.__cause__ = RemoteTraceback(f"in {place}\n{drop_last_error(self.trace, error)}".rstrip())
        if self.note:
            vars(error)["__notes__"] = [*getattr(error, "__notes__", ()), self.note]  # a frozen dataclass refuses add_note
        return error
