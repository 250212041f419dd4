# SPDX-License-Identifier: Apache-2.0
"""The environment of the Go tests, for those in Python. internal/testing/envtest decides what is in it."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

REPOSITORY = Path(__file__).parents[2]

# Only for installs, which need the developer's proxies, package index and caches.
SHELL_ENVIRON = dict(os.environ)


@contextlib.contextmanager
def isolated_process() -> Iterator[None]:
    printed = subprocess.check_output(["go", "run", "./test/tiers", "environment"], cwd=REPOSITORY, timeout=600)
    isolated = dict(variable.split("=", 1) for variable in json.loads(printed))
    del isolated["PYTHONDONTWRITEBYTECODE"]  # or each task would compile all its modules again
    program = os.path.abspath(os.environ.get("VOLLEY_BINARY", REPOSITORY / "bin/volley"))
    os.environ.clear()
    os.environ.update(isolated, VOLLEY_BINARY=program, PYTHONPATH=str(REPOSITORY / "python/src"))
    os.umask(0o022)
    signal.signal(signal.SIGINT, signal.default_int_handler)  # after &, children would inherit that it is ignored
    tempfile.tempdir = None  # it has remembered the shell's TMPDIR
    try:
        yield
    finally:
        shutil.rmtree(isolated["HOME"], ignore_errors=True)
