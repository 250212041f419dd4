# SPDX-License-Identifier: Apache-2.0
"""Tells Linux what to do with the cached pages of parts while they are written."""

from __future__ import annotations

import contextlib
import os
import sys


class Writeback:
    """The worker links a part into a table on the same file system, and copies it to any other.

    A linked part must reach the disk, and is not read again. So it is written out early, and its pages are given back: a large
    table would otherwise push all else out of the cache. A copied part should stay in the cache, and need never reach the disk.
    What has become of the first part shows which holds.
    """

    def __init__(self) -> None:
        self._are_linked: bool | None = None
        self._first: tuple[str, int] | None = None
        """The path and a descriptor of the first part, until the worker has taken it."""

    def advise_kernel(self, path: str, start: int) -> None:
        """Call it when a part has new bytes from `start` on."""
        if sys.platform != "linux":
            return
        with contextlib.suppress(OSError):
            if self._are_linked is None:
                self._watch_first_part(path)
            if self._are_linked is False:
                return
            with open(path, "rb", buffering=0) as file:  # this advice starts the writes, and drops only pages that are on the disk
                os.posix_fadvise(file.fileno(), 0 if self._are_linked else start, 0, os.POSIX_FADV_DONTNEED)

    def _watch_first_part(self, path: str) -> None:
        self._first = self._first or (path, os.open(path, os.O_RDONLY))
        first_path, descriptor = self._first
        if not os.path.exists(first_path):
            self._are_linked = os.fstat(descriptor).st_nlink > 0
            self._first = None
            os.close(descriptor)
