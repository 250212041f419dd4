# SPDX-License-Identifier: Apache-2.0
"""A function may use a submodule in code that is nested in it."""

import subprocess
import sys

import pytest

from volley._pickling import dumps

pytestmark = pytest.mark.quick

USES = {
    "comprehension": "def work(): return [xml.dom.minidom.__name__ for _ in 'a'][0]",
    "lambda in a generator": "def work(): return next((lambda: xml.dom.minidom.__name__)() for _ in 'a')",
    "path in two parts": "def work():\n dom = xml.dom\n return (lambda: dom.minidom.__name__)()",
    "inner function": "def work():\n def name(): return xml.dom.minidom.__name__\n return name()",
    "method": "class Model:\n def run(self): return [xml.dom.minidom.__name__ for _ in 'a'][0]\nwork = Model().run",
    "closure": "def make(package): return lambda: [package.dom.minidom.__name__ for _ in 'a'][0]\nwork = make(xml)",
}


@pytest.mark.parametrize("use", USES)
def test_another_process_imports_it(use: str) -> None:
    variables: dict[str, object] = {"__name__": "__main__"}
    exec("import xml.dom.minidom\n" + USES[use], variables)
    program = "import pickle, sys; print(pickle.load(sys.stdin.buffer)())"
    assert subprocess.check_output([sys.executable, "-c", program], input=dumps(variables["work"])) == b"xml.dom.minidom\n"
