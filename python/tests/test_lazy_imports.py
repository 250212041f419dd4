# SPDX-License-Identifier: Apache-2.0
"""A script and its modules may use the `lazy import` of Python 3.15."""

import subprocess
import sys
from pathlib import Path

import pytest

import volley
from volley._pickling import dumps

pytestmark = pytest.mark.skipif(sys.version_info < (3, 15), reason="older versions have no lazy imports")

USES = {
    "module": "lazy import colorsys\ndef work(): return colorsys.rgb_to_hsv(0, 0, 1)[2]",
    "member": "lazy from fractions import Fraction\ndef work(): return Fraction(2, 2)",
    "submodule": "lazy import xml.dom.minidom\ndef work(): return len(xml.dom.minidom.parseString('<a/>').childNodes)",
    "submodule of a used package": "lazy import xml.sax\nprint(xml)\ndef work(): return sum(callable(xml.sax.parse) for _ in 'a')",
    "unused missing module": "lazy import no_such_module\ndef work(): return 1",
}

SCRIPT = """\
import sys
import volley
lazy import helper

def work(x):
    return helper.shift(x)

if "--use-first" in sys.argv:
    helper.shift(0)
print(list(volley.map(work, [1])))
"""


@pytest.mark.quick
@pytest.mark.parametrize("use", USES)
def test_another_process_runs_the_function(use):
    variables = {"__name__": "__main__"}
    exec(USES[use], variables)
    program = "import pickle, sys; print(pickle.load(sys.stdin.buffer)())"
    assert subprocess.check_output([sys.executable, "-c", program], input=dumps(variables["work"])) == b"1\n"


def test_results_follow_edits_of_a_lazy_module_and_not_its_first_use(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(volley.__file__).parents[1]))
    Path("script.py").write_text(SCRIPT)
    Path("helper.py").write_text("lazy import config\ndef shift(x): return x + config.OFFSET\n")
    Path("config.py").write_text("OFFSET = 1\n")

    def run(*args):
        return subprocess.run([sys.executable, "script.py", *args], check=True, capture_output=True, text=True)

    assert run().stdout == "[2]\n"
    again = run("--use-first")
    assert again.stdout == "[2]\n"
    assert "changed" not in again.stderr
    Path("config.py").write_text("OFFSET = 100\n")
    assert run().stdout == "[101]\n"
