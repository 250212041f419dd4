# SPDX-License-Identifier: Apache-2.0
"""A script with `volley.map` keeps its results when it becomes a step."""

import subprocess
import sys
from pathlib import Path

import volley

SCRIPT = """
import os, pathlib, sys, volley
HERE = pathlib.Path(__file__).parent

def ask(n):
    return (HERE / "prompt.txt").read_text() + os.environ["VOLLEY_JOB_ID"]

def save(n):
    with open(f"{HERE}/{chr(97 + n)}", "w"):
        pass

print(*volley.map(ask, range(int(sys.argv[1]))))
if "VOLLEY_JOB_ID" in os.environ:
    list(volley.map(save, [0]))
    os.remove("a")
"""


def run_as_task(items):
    package = str(Path(volley.__file__).parents[1])
    command = [sys.executable, "label.py", str(items)]
    job = volley.run({"name": "night", "command": command, "env": {"PYTHONPATH": package}, "resources": {"cpu": 0.1}})
    return [word for word in job.logs(0).split() if word.startswith("job-")]


def test_only_new_items_run():
    Path("label.py").write_text(SCRIPT)
    Path("prompt.txt").write_text("job-")
    by_hand = subprocess.check_output([sys.executable, "label.py", "1"], text=True).split()
    first_night = run_as_task(2)
    second_night = run_as_task(3)
    assert first_night[:1] == by_hand
    assert second_night[:2] == first_night
    assert len(set(second_night)) == 3
