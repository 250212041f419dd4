# SPDX-License-Identifier: Apache-2.0
"""Notices files that a function writes into the folder of its task, where the script does not see them."""

from __future__ import annotations

import contextlib
import os


class LeftFiles:
    """A worker cannot tell of them in time: a warm process, and so its folder, outlives the job."""

    def __init__(self) -> None:
        self._root = os.environ["VOLLEY_WORKDIR"]
        self._folder_times: dict[str, int] = {}
        self._known = self._list_files()

    def take_first(self) -> str | None:
        """Return the path and node of a new file, at most once."""
        with contextlib.suppress(OSError):  # a folder is gone
            if all(os.stat(folder).st_mtime_ns == time for folder, time in self._folder_times.items()):
                return None
        new = self._list_files() - self._known
        if not new:
            return None
        self._folder_times.clear()
        return f"{min(new)} on {os.environ['VOLLEY_NODE']}"

    def _list_files(self) -> set[str]:
        self._folder_times.clear()
        paths: set[str] = set()
        for folder, subfolders, names in os.walk(self._root):
            subfolders[:] = [name for name in subfolders if not name.startswith((".", "__pycache__"))]
            paths.update(f"{folder}/{name}" for name in names if not name.startswith("."))
            with contextlib.suppress(OSError):
                self._folder_times[folder] = os.stat(folder).st_mtime_ns
        return paths
