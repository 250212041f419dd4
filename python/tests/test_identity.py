# SPDX-License-Identifier: Apache-2.0
"""What changes the identity of a function."""

import json
import os
import subprocess
import sys
import threading
import venv

import pytest

from volley._sending import Shipment
from volley._survey import Survey

SCRIPT = """
import abc, dataclasses, enum, functools, re, typing
WORDS = {"a", "b", "c", ("d", 10)}
PATTERN = re.compile("11")
UNUSED = 99
class Color(enum.Enum):
    RED = 12
@dataclasses.dataclass
class Config(typing.Generic[typing.TypeVar("T")]):
    depth: int = 13
    @property
    def width(self): return 14
    @functools.cached_property
    def height(self): return 15
class Base(abc.ABC):
    @staticmethod
    def offset(): return 16
class Model(Base): pass
@functools.cache
def helper(n): return helper(n - 1) if n else 17
def make(scale):
    def work(x=18, *, y=19):
        return [scale * 20 for _ in WORDS], PATTERN, Color.RED, CONFIG, Model, helper(x), x in {"p", "q", 21}
    return work
CONFIG = Config(22)
work = functools.partial(make(23), 24)
"""


def identify(script):
    variables = {"__name__": "__main__"}
    exec(script, variables)
    return Survey().digest(variables["work"])


@pytest.mark.parametrize("number", range(10, 25))
@pytest.mark.quick
def test_every_value_that_is_used_counts(number):
    assert identify(SCRIPT.replace(str(number), "77")) != identify(SCRIPT)


@pytest.mark.quick
def test_place_and_other_code_do_not_count():
    assert identify(SCRIPT.replace("\n", "\n# note\n").replace("99", "77")) == identify(SCRIPT)


def test_processes_agree():
    command = [sys.executable, "-c", SCRIPT + "from volley._survey import Survey; print(Survey().digest(work))"]
    assert len({subprocess.check_output(command, env={**os.environ, "PYTHONHASHSEED": seed}) for seed in "12"}) == 1


@pytest.mark.quick
def test_variable_that_cannot_be_sent_is_named():
    text, guard = "x" * 100, threading.Lock()
    with pytest.raises(TypeError, match="`guard`"):
        Shipment(lambda: (text, guard))


def test_another_active_environment_does_not_count(tmp_path, monkeypatch):
    """As when Jupyter was started in one environment, and the kernel is of another."""
    venv.create(tmp_path / "unrelated", symlinks=True)
    monkeypatch.setenv("PATH", str(tmp_path / "unrelated" / "bin"), prepend=os.pathsep)
    subprocess.run([sys.executable, "-c", "import volley; assert list(volley.map(abs, [-1])) == [1]"], check=True)
    shown = subprocess.check_output([os.environ["VOLLEY_BINARY"], "show", "1", "-o", "json"], text=True)
    inputs = [entry["path"] for entry in json.loads(shown)["spec"]["inputs"]]
    assert inputs and not [path for path in inputs if "unrelated" in path]
