# SPDX-License-Identifier: Apache-2.0
"""What a script prints when a task's error ends it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import volley

PACKAGE = Path(volley.__file__).parent
SCRIPT = """import volley
def decode(photo):
    raise OSError("torn " + "photo")
"""


@pytest.mark.parametrize(
    "call",
    [
        "list(volley.map(decode, [1]))",
        "volley.map_batches(decode, 'photos.csv', to='out')",
        "volley.run({'run': 'python3 decode.py'}, check=True)",
    ],
)
def test_error_is_printed_once_with_the_users_frames(call):
    Path("photos.csv").write_text("id\n1\n")
    Path("decode.py").write_text(SCRIPT.replace("import volley", "") + "decode(1)")
    Path("script.py").write_text(SCRIPT + call)
    env = os.environ | {"PYTHONPATH": str(PACKAGE.parent)}
    printed = subprocess.run([sys.executable, "script.py"], env=env, capture_output=True, text=True, check=False).stderr
    assert printed.count("torn photo") == 1, printed
    assert "in decode" in printed and 'script.py", line 4' in printed
    if sys.version_info >= (3, 11):  # before, a bare `raise` restores the frames
        assert str(PACKAGE) not in printed


def test_a_scripts_own_hook_gets_the_cause():
    Path("photos.csv").write_text("id\n1\n")
    hook = "import sys; sys.excepthook = lambda kind, error, frames: print(type(error.__cause__).__name__)\n"
    Path("script.py").write_text(SCRIPT + hook + "volley.map_batches(decode, 'photos.csv', to='out')")
    env = os.environ | {"PYTHONPATH": str(PACKAGE.parent)}
    printed = subprocess.run([sys.executable, "script.py"], env=env, capture_output=True, text=True, check=False).stdout
    assert printed.split()[-1] == "OSError"
