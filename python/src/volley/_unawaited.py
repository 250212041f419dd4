# SPDX-License-Identifier: Apache-2.0
"""Finishes the sweeps and maps that a script has started and never waited for, as an Executor finishes its calls."""

from __future__ import annotations

import atexit
import os
import sys
import threading
import traceback
from collections.abc import Callable

from ._writers import close_files

_finishers: dict[object, Callable[[], object]] = {}


def finish_at_exit(job: object, finish: Callable[[], object]) -> None:
    _finishers[job] = finish


def leave_to_script(job: object) -> None:
    """The script has begun to wait for a job, or has ended it."""
    _finishers.pop(job, None)


def _finish_jobs() -> None:
    if hasattr(sys, "last_value") or hasattr(sys, "ps1"):  # the script has failed, or a prompt or notebook is closed
        return
    for finish in list(_finishers.values()):
        try:
            finish()
        except Exception:
            traceback.print_exc()
            atexit.register(_exit_as_failed)


def _exit_as_failed() -> None:
    """An exit handler has no other way to change the exit status."""
    atexit.unregister(_exit_as_failed)
    atexit._run_exitfuncs()
    close_files()
    os._exit(1)


os.register_at_fork(after_in_child=_finishers.clear)
threading._register_atexit(_finish_jobs)  # type: ignore[attr-defined]  # unlike atexit, while threads can still start
