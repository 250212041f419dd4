# SPDX-License-Identifier: Apache-2.0
"""The trials of a sweep share the import of installed packages, and nothing else."""

import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from processes import running, wait_until

import volley
from volley._preload_list import list_preloads

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="elsewhere each trial is a new process")

LIBRARY = """
import importlib.metadata, os, random, tempfile
importlib.metadata.version("numpy")
IMPORTED_BY, CALLS, FOLDER = os.getpid(), [], tempfile.TemporaryDirectory()
SEEDED, UNSEEDED = random.Random(1), random.Random()
"""


@pytest.fixture
def options(tmp_path_factory, monkeypatch):
    """Those of a sweep in one slot, for which `library` is installed."""
    packages = tmp_path_factory.mktemp("environment") / "site-packages"
    packages.mkdir()
    (packages / "library.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(packages)
    monkeypatch.syspath_prepend(Path.cwd())
    return {"env": {"PYTHONPATH": str(packages)}, "concurrency": 1}


def list_task_processes():
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        try:
            if f"VOLLEY_WORKDIR={Path.cwd()}/".encode() in (process / "environ").read_bytes():
                found.append(int(process.name))
        except OSError:
            continue
    return found


def test_trials_share_only_their_imports(options):
    def trial(n, **others):
        import library
        import local
        import numpy.random

        assert not library.CALLS and "LEFT" not in os.environ and os.path.isdir(library.FOLDER.name) and sys.stdin.read() == ""
        assert os.path.dirname(local.__file__) == os.getcwd() and ("VOLLEY_PARAM_EXTRA" in os.environ) == (n == 0)
        library.CALLS.append(open("unclosed", "w"))  # noqa: SIM115
        library.CALLS[0].write(str(n))
        os.environ["LEFT"] = "1"
        os.system("echo $VOLLEY_INDEX")
        volley.report(1, loss=n)
        generators = {"a": random, "b": numpy.random, "c": library.UNSEEDED, "seeded": library.SEEDED}
        return {"importer": library.IMPORTED_BY} | {name: generator.random() for name, generator in generators.items()}

    Path("local.py").write_text("print('imported')")
    job = volley.sweep(trial, [{"n": 0, "extra": 1}, {"n": 1}, {"n": 2}], outputs=["unclosed"], **options).wait(check=True)
    rows = job.results()
    assert [len({row[name] for row in rows}) for name in ("importer", "seeded", "a", "b", "c", "loss")] == [1, 1, 3, 3, 3, 3]
    assert [job.logs(n) for n in range(3)] == [f"imported\n{n}\n" for n in range(3)]
    assert [file.read_text() for file in job.outputs()] == ["0", "1", "2"]
    wait_until(lambda: not list_task_processes())


def test_exit_finishes_what_a_trial_has_left(options):
    def trial(action):
        exec("import atexit, ctypes, os, threading, library; " + action, {})

    actions = [
        "atexit.register(print, 'late')",
        "threading.Thread(target=lambda: threading.main_thread().join() or print('late')).start()",
        "ctypes.CDLL(None).puts(b'late')",
        "library.kept = type('Kept', (), {'__del__': lambda self: print('late')})()",
    ]
    job = volley.sweep(trial, {"action": actions}, **options).wait(check=True)
    assert [job.logs(n) for n in range(4)] == ["late\n"] * 4


def test_forked_trial_fails_alone(options):
    def trial(action):
        exec(action)

    actions = ["1", "os._exit(3)", "os.kill(os.getpid(), 9)", "b'x' * (200 << 20)", "2"]
    rows = volley.sweep(trial, {"action": [f"import os; {action}" for action in actions]}, memory="64MiB", **options).results()
    assert [row["state"] for row in rows] == ["SUCCEEDED", "FAILED", "FAILED", "FAILED", "SUCCEEDED"]
    assert [row["exitCode"] for row in rows[1:3]] == [3, 137]


def test_variable_of_a_point_or_the_option_gives_new_processes(options):
    def trial(n):
        import library

        return os.getpid() == library.IMPORTED_BY

    for more in {"env": {**options["env"], "BACKEND": "{n}"}}, {"fork": False}:
        assert [row["value"] for row in volley.sweep(trial, {"n": [1, 2]}, **options | more).results()] == [True, True]


def test_nothing_outlives_a_killed_worker():
    script = """
import os, signal, volley
def trial(n):
    if n:
        print(os.getppid(), flush=True, file=open(os.environ["TOLD"], "w"))
        signal.pause()
volley.sweep(trial, {"n": [0, 1]}, concurrency=1, env={"TOLD": os.path.abspath("worker")}).wait()
"""
    with running(sys.executable, "-c", script):
        worker = wait_until(lambda: Path("worker").exists() and Path("worker").read_text())
        assert len(list_task_processes()) == 2
        os.kill(int(worker), signal.SIGKILL)
        wait_until(lambda: not list_task_processes())


@pytest.mark.quick
@pytest.mark.parametrize(
    ("source", "is_safe"),
    [
        ("import os; ALL = dict(os.environ)", True),
        ("import signal, threading; threading.Thread(target=signal.pause, daemon=True).start()", False),
        ("from ctypes import *; c = CDLL(None); c.pthread_create(byref(c_void_p()), None, c.pause, None)", False),
        ("DEVICE = open('/dev/zero')", False),
        ("import mmap; SHARED = mmap.mmap(-1, 1)", False),
        ("import pathlib; RUNS = pathlib.Path('runs').resolve()", False),
        ("import os; SEED = os.getenv('VOLLEY_INDEX')", False),
        ("open('log', 'w').close()", False),
        ("raise OSError", False),
    ],
)
def test_import_that_makes_a_fork_unsafe(source, is_safe):
    Path("library.py").write_text(source)
    check = "from volley._preloaded import Preloaded; print(Preloaded(['library']).is_safe_to_fork())"
    assert subprocess.check_output([sys.executable, "-B", "-c", check], text=True) == f"{is_safe}\n"


@pytest.mark.quick
@pytest.mark.parametrize(
    ("source", "preloads"),
    [
        ("from library import CALLS", ["library CALLS"]),
        ("if rare:\n    import library", []),
        ("environ['BACKEND'] = 'x'\nimport library", []),
        ("import missing, library", ["library"]),
    ],
)
def test_imports_are_found_through_local_modules(source, preloads, options):
    Path("nets/deep").mkdir(parents=True)
    Path("nets/deep/first.py").write_text("from . import second")
    Path("nets/deep/second.py").write_text(source)
    assert list_preloads("def trial():\n    import nets.deep.first", set()) == preloads


@pytest.mark.quick
def test_import_after_a_change_of_the_environment_is_left_to_the_trial():
    program = "import json, os, random\ndef trial():\n    import json\n    os.environ['A'] = '1'\n    import random"
    assert list_preloads(program, {"json", "os", "random"}) == ["os", "json"]
