# SPDX-License-Identifier: Apache-2.0
"""Tracebacks that show the user's code, and each error once."""

from __future__ import annotations

import sys
import traceback
from types import FrameType, TracebackType

from ._errors import VolleyError


def _is_own(frame: FrameType) -> bool:
    return str(frame.f_globals.get("__package__")).partition(".")[0] == __package__


def format_trace(error: BaseException) -> str:
    """Return the traceback of an error and its causes, without the frames of this package."""
    whole = traceback.TracebackException.from_exception(error)
    links = [(whole, error)]
    while links:
        shown, raised = links.pop()
        own_files = {frame.f_code.co_filename for frame, _ in traceback.walk_tb(raised.__traceback__) if _is_own(frame)}
        shown.stack[:] = [frame for frame in shown.stack if frame.filename not in own_files]
        for cause, raised_cause in (shown.__cause__, raised.__cause__), (shown.__context__, raised.__context__):
            if cause is not None and raised_cause is not None:
                links.append((cause, raised_cause))
    return "".join(whole.format()).rstrip()


def drop_last_error(trace: str, error: BaseException) -> str:
    """Return a traceback without its last lines, if Python prints the same for `error`."""
    return trace.removesuffix("".join(traceback.format_exception_only(error)).rstrip()).rstrip()


def drop_own_frames(error: BaseException) -> None:
    """Take this package's frames out of a failure that it reports. Call it before a bare `raise`, which adds none.

    Other exceptions keep theirs, since they may be defects of the package.
    """
    from ._pickling import RemoteTraceback

    if isinstance(error, VolleyError) or isinstance(error.__cause__, RemoteTraceback):
        frames = error.__traceback__
        while frames and _is_own(frames.tb_frame):
            frames = frames.tb_next
        error.with_traceback(frames)


def hide_quoted_cause(error: VolleyError) -> None:
    """If the script ends with this error, whose message quotes its cause, have only the place of that cause printed.

    Python prints each `__cause__`, and a script that catches the error must still find it there.
    """
    vars(error)["_quotes_cause"] = True
    if sys.excepthook is sys.__excepthook__:  # a script's own hook gets the whole error
        sys.excepthook = _print_without_quoted_cause


def _print_without_quoted_cause(kind: type[BaseException], error: BaseException, frames: TracebackType | None) -> None:
    cause = error.__cause__
    if cause is None or not vars(error).get("_quotes_cause"):
        sys.__excepthook__(kind, error, frames)
        return
    error.__cause__ = cause.__cause__
    sys.__excepthook__(kind, error, frames)
    error.__cause__ = cause
