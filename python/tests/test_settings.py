# SPDX-License-Identifier: Apache-2.0
"""Tasks see the state of the script's modules, and values that pickle would change."""

import importlib
import os
import random
import subprocess
import sys
import types
from pathlib import Path

import numpy
import pytest

import volley
from volley._pickling import dumps, loads
from volley._settings import find_settings
from volley._warnings import WarningLog

CONFIG = """
import argparse, os, threading
RATE = 1
PID, OPTIONS, KINDS, _mode, _loaded_by = os.getpid(), {"net": {"depth": 1}, "old": 1}, [1], 1, None
parser = argparse.ArgumentParser()
parser.add_argument("--size", default="1")
ARGS = parser.parse_args()
class Lazy(dict):
    __iter__ = keys = values = None
LAZY = Lazy()
class Settings:
    width = 1
    def __init__(self): self.lr, self.lock = 1, threading.Lock()
settings = Settings()
def set_mode(mode):
    global _mode
    _mode = mode
def load():
    global _loaded_by
    if _loaded_by is None: _loaded_by = os.getpid()
    return _loaded_by == PID == os.getpid()
def scale(): return 1
def read(): return RATE, OPTIONS, KINDS, _mode, Settings.width, settings.lr, scale(), ARGS.size, load()
"""


def run_script(text):
    Path("config.py").write_text(CONFIG)
    Path("model.py").write_text("import config\nTWICE = 2 * config.RATE\ndef read(_=0): return TWICE, config.read()")
    Path("script.py").write_text(text)
    ended = subprocess.run([sys.executable, "-B", "script.py", "--size=5"], capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
    return ended.stderr


def test_changes_travel_and_count_for_reuse():
    script = """
import config
config.RATE = 3
import volley, model
assert [model.read()] == list(volley.map(model.read, [0]))
config.OPTIONS["net"]["depth"] = config.Settings.width = config.settings.lr = 2
del config.OPTIONS["old"]
config.KINDS.append(2)
config.set_mode(2)
config.scale = lambda: 2
for reused in 0, 1:
    assert [model.read()] == list(volley.map(model.read, [0]))
    assert volley.job("read").progress.reused == reused
"""
    assert "Warning" not in run_script(script)


GUARDED = "def change(new):\n    global X\n    if new != X: X = new\n"
CLOSURE = "def make(total):\n    def add(more):\n        nonlocal total\n        total += more\n    return add\n"
TABLE = """
class Column:
    def __init__(self): self.dtype, self.values = int, [1]
    def to_numpy(self): return self.values
class DataFrame:
    __module__ = "pandas"
    def __init__(self): self.index, self.rate = Column(), Column()
    def items(self): return [("rate", self.rate)]
"""
ON_FIRST_USE = "def load():\n    global X, done\n    if not done: X, done = 5, True\n"
MEMO = "import threading\nX = {}\ndef load(key):\n    if key not in X: X[key] = threading.Lock()\n"


@pytest.mark.quick
@pytest.mark.parametrize(
    ("source", "change", "sent", "named"),
    [
        ("X = 1\n" + GUARDED, "change(10)", {"X"}, ""),
        ("X = None\n" + GUARDED, "change(10)", {"X"}, ""),
        ("X, done = 1, False\n" + ON_FIRST_USE, "load()", {"X", "done"}, ""),
        ("X, done = None, False\n" + ON_FIRST_USE, "load(); Y = 2", {"Y"}, ""),
        (MEMO, "load(1); Y = 2", {"Y"}, ""),
        ("X, done = None, False\n" + ON_FIRST_USE + GUARDED, "change(10)", {"X"}, ""),
        ("import threading\nX = None\n" + GUARDED, "change(threading.Lock()); Y = 2", {"Y"}, ""),
        ("import threading\nX = 1\n" + GUARDED, "change(threading.Lock())", set(), "tuned.X"),
        ("import numpy\nX, Y = numpy.ones(2), numpy.ones(2)", "X[0] = 2", {"X"}, ""),
        ("import numpy\nX, Y = numpy.ones((500, 500)).T, numpy.ones(250_000)", "X[-1, -1] = 2", {"X"}, ""),
        ("import numpy\nX = numpy.ones(1_300_000)", "X[-1] = 2; Y = 2", {"Y"}, ""),
        ("import numpy\nX = numpy.ones(1_300_000)\ndef read(): return X", "X[-1] = 2", set(), "tuned.X"),
        (TABLE + "X, Y = DataFrame(), DataFrame()", "X.rate.values[0] = 2; Y.cache = 1", {"X"}, ""),
        ("class Key: __str__ = None\nX = {Key(): 1}", "Y = 2", {"Y"}, ""),
        ("def scale(): pass", "scale.factor = 2; Y = 2", {"scale", "Y"}, ""),
        (CLOSURE + "change = make(1)", "change(2)", {"change"}, ""),
        (CLOSURE + "change = make([1])", "change([2])", {"change"}, ""),
        (CLOSURE + "change = None\nX = {'a': {'b': [1]}}\nchange = make(X['a']['b'])", "change([2])", {"X"}, ""),
        ("class Options: __slots__ = ['rate']\nX, Y = Options(), Options()", "X.rate = 2", {"X"}, ""),
    ],
)
def test_change_is_sent_or_refused(source, change, sent, named, monkeypatch):
    Path("tuned.py").write_text(source)
    monkeypatch.syspath_prepend(Path.cwd())
    try:
        exec(change, vars(importlib.import_module("tuned")))
        if named:
            with WarningLog("ignore").collect(), pytest.raises(volley.VolleyError, match=rf"changes to {named}: .*module-changes-not-sent"):
                find_settings(["tuned"], {}, ())
        with WarningLog({"module-changes-not-sent": "ignore"} if named else None).collect():
            assert {place[1] for place in find_settings(["tuned"], {}, ())} == sent
    finally:
        del sys.modules["tuned"]


def test_changes_before_the_import_of_volley_and_in_closures_travel():
    Path("counter.py").write_text(CLOSURE.replace("+= more", "+= more\n        return total") + "add = make(1)")
    script = """
import config
config.settings.lr = 2
config.OPTIONS["net"].update(depth=3)
config.set_mode(4)
import volley, counter, model
counter.add(5)
assert list(volley.map(lambda _: (model.read(), counter.add(0)), [0])) == [(model.read(), 6)]
"""
    assert run_script(script) == ""


def test_state_of_the_interpreter_and_of_libraries_travels():
    script = """
import decimal, sys, numpy, volley
def read(_=0):
    return str(decimal.Decimal("0.125").quantize(decimal.Decimal("0.01"))), numpy.geterr()["divide"], sys.getrecursionlimit()
assert list(volley.map(read, [0])) == [("0.12", "warn", 1000)]
with volley.Executor(1) as pool:
    with decimal.localcontext(decimal.Context(rounding=decimal.ROUND_HALF_UP)), numpy.errstate(divide="raise"):
        sys.setrecursionlimit(5000)
        assert [*volley.map(read, [0]), pool.submit(read).result()] == [("0.13", "raise", 5000)] * 2
    assert pool.submit(read).result() == read()
assert volley.map(read, [0], dry_run=True).done == 1
"""
    run_script(script)


def test_packages_on_pythonpath_reach_tasks(tmp_path_factory, monkeypatch):
    packages = tmp_path_factory.mktemp("other") / "site-packages"
    packages.mkdir()
    (packages / "extra.py").write_text("def double(n): return 2 * n")
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([os.environ["PYTHONPATH"], str(packages)]))
    run_script("import volley, extra\nassert list(volley.map(extra.double, [2])) == [4]")


def test_executor_follows_the_script():
    script = """
import importlib, os, sys, threading, volley, config, model
from config import OPTIONS
os.environ["COLOR"] = "red"
def change():
    OPTIONS["old"] = 7
    return config.OPTIONS["old"]
with volley.Executor(1) as pool:
    assert pool.submit(os.getenv, "COLOR").result() == "red"
    os.environ["COLOR"] = "blue"
    assert pool.submit(os.getenv, "COLOR").result() == "blue"
    del os.environ["COLOR"]
    assert pool.submit(os.getenv, "COLOR").result() is None
    assert pool.submit(change).result() == 7
    for config.RATE in 2, 1:
        assert pool.submit(model.read).result() == model.read()
    os.mkdir("lib")
    sys.path.append("lib")
    for number in 1, 22:
        open("lib/late.py", "w").write(f"def read(): return {number}")
        assert pool.submit(importlib.reload(importlib.import_module("late")).read).result() == number
config.set_mode(2)
with volley.Executor(1, initializer=config.set_mode, initargs=[3]) as pool:
    assert pool.submit(lambda: config._mode).result() == 3
config.guard = threading.Lock()
volley.Executor(1, initializer=config.load)
error = volley.Executor(1).submit(lambda: config.guard).exception()
assert "do not see the changes to config.guard" in str(error), error
"""
    run_script(script)


def test_variables_that_tasks_do_not_get_are_named(monkeypatch):
    monkeypatch.setenv("PGPASSWORD", "made-up")
    with pytest.raises(volley.VolleyError, match=r"PGPASSWORD \(read by the function\)"):
        volley.map(lambda _: os.environ.get("PGPASSWORD"), [1], shellEnv=False, warnings={"variables-not-sent": "error"})


def test_functions_of_global_generators_travel_by_name():
    for function in random.random, random.randint, random.seed, numpy.random.rand:
        assert loads(dumps(function)) is function


def test_module_of_its_own_class_travels_by_name(monkeypatch):
    module = type("Backend", (types.ModuleType,), {})("backend")
    monkeypatch.setitem(sys.modules, "backend", module)
    assert loads(dumps(module)) is module


def test_exceptions_keep_class_message_and_attributes():
    class Refused(OSError):
        def __init__(self, status):
            super().__init__(13, f"status {status}", "file")
            self.status = status

    for error in Refused(429), subprocess.CalledProcessError(returncode=1, cmd="x"), numpy.exceptions.AxisError(2, 1):
        copy = loads(dumps(error))
        assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))
