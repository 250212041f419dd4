# SPDX-License-Identifier: Apache-2.0
"""Temporary folders that do not outlive a killed script."""

from __future__ import annotations

import contextlib
import fcntl
import functools
import os
import shutil
import subprocess
import tempfile
import zlib
from collections.abc import Iterator
from pathlib import Path

# Apart for each machine, since a shared $TMPDIR need not share its locks.
_PREFIX = f"volley-{zlib.crc32(os.fsencode(os.uname().nodename)):08x}-"
_LOCK = ".lock"
_WATCHDOG = 'read line || command -p rm -rf -- "$0"'


@contextlib.contextmanager
def scratch_folder(parent: str | None = None) -> Iterator[str]:
    """Unlike a TemporaryDirectory, it stays when a forked child exits.

    If the script is killed, a watchdog removes the folder. If that is killed too, the next script does.
    """
    _remove_abandoned(parent or tempfile.gettempdir())
    folder, owner = tempfile.mkdtemp(prefix=_PREFIX, dir=parent), os.getpid()
    watchdog = subprocess.Popen(["/bin/sh", "-c", _WATCHDOG, folder], stdin=subprocess.PIPE, start_new_session=True)
    try:
        with open(f"{folder}/{_LOCK}.new", "wb") as lock:
            with contextlib.suppress(OSError):  # the file system has no locks
                fcntl.flock(lock, fcntl.LOCK_EX)
                os.rename(lock.name, f"{folder}/{_LOCK}")
            yield folder
    finally:
        if os.getpid() == owner:
            shutil.rmtree(folder, ignore_errors=True)
            watchdog.communicate(b"\n")


@functools.cache
def _remove_abandoned(parent: str) -> None:
    for folder in Path(parent).glob(_PREFIX + "*"):
        with contextlib.suppress(OSError):  # in use, or gone
            if folder.lstat().st_uid == os.getuid():
                with open(folder / _LOCK, "r+b") as lock:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                shutil.rmtree(folder)
