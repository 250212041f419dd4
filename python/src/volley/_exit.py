# SPDX-License-Identifier: Apache-2.0
"""Ends the process of a task from any of its threads."""

from __future__ import annotations

import contextlib
import os
import sys
from typing import NoReturn

from ._errors import VolleyError


def exit_process(message: str, status: int = 1) -> NoReturn:
    """Unlike sys.exit, it waits for no other thread. The message's last line becomes the reason of the failure."""
    with contextlib.suppress(OSError, ValueError):
        sys.stdout.flush()
        print(message, file=sys.stderr, flush=True)
    os._exit(status)


class UnusableResult(VolleyError):
    """A result that cannot become rows. The program is at fault, not a record, so smaller batches would not help."""

    def end_task(self) -> NoReturn:
        exit_process(" ".join(str(self).splitlines()), os.EX_CONFIG)
