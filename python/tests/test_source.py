# SPDX-License-Identifier: Apache-2.0
"""The result of a function is repeated from its source."""

import importlib.util
import json
import os
import shutil
import subprocess
import venv
from pathlib import Path

import pytest

SCRIPT = """
from pathlib import Path
import volley
import model

def train(rate, shape=(1,)):
    offset = float((Path(__file__).parent / "offset.txt").read_text())
    return {"loss": model.loss(rate) + offset + FACTOR, "kind": type(shape).__name__}

FACTOR = 100
"""

CALLS = {
    "sweep": "volley.sweep(train, {'rate': [1, 2], 'shape': [(3, 4)]}, metric='min loss').wait()",
    "map": "list(volley.map(train, [1, 2]))",
}


@pytest.fixture
def python(tmp_path_factory):
    """An environment whose packages come from no index, so that an export builds it without one."""
    folder = tmp_path_factory.mktemp("environment")
    venv.create(folder, symlinks=True)
    site = next(folder.glob("lib/python*/site-packages"))
    for name in ("volley", "cloudpickle"):
        shutil.copytree(Path(importlib.util.find_spec(name).origin).parent, site / name)
    return folder / "bin/python"


def volley(*args, cwd="."):
    done = subprocess.run([os.environ["VOLLEY_BINARY"], *args], cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr + done.stdout
    return done.stdout


def read_rows(job, cwd="."):
    return [json.loads(line) for line in volley("results", job, "--data-only", "-o", "jsonl", cwd=cwd).splitlines()]


@pytest.mark.parametrize("kind", CALLS)
def test_function_is_repeated_after_edits(kind, python, tmp_path_factory):
    Path("script.py").write_text(SCRIPT + CALLS[kind])
    Path("model.py").write_text("def loss(rate):\n    return rate * 10\n")
    Path("offset.txt").write_text("0.5")
    subprocess.run([python, "script.py"], check=True)
    original = read_rows("1")[1]
    assert "120.5" in json.dumps(original)

    Path("script.py").write_text(SCRIPT.replace("+ FACTOR", "- FACTOR") + CALLS[kind])
    Path("model.py").write_text("def loss(rate):\n    return 0\n")
    Path("offset.txt").write_text("7")
    subprocess.run([python, "script.py"], check=True)
    differences = volley("compare", "1", "2")
    assert "+++ 2/function" in differences
    assert "+    return 0" in differences

    folder = tmp_path_factory.mktemp("source")
    volley("get", "1:1", "--source", "--to", str(folder))
    volley("run", cwd=folder)
    assert read_rows("1", cwd=folder) == [original]


def test_data_and_keys_of_a_function_are_named(python, tmp_path_factory):
    item = tmp_path_factory.mktemp("data") / "a.txt"
    item.write_text("1")
    call = f"list(volley.map(lambda path: API_KEY and open(path).read(), [{str(item)!r}]))"
    Path("script.py").write_text("import volley\nAPI_KEY = 'made-up-0123'\n" + call)
    subprocess.run([python, "script.py"], check=True)
    done = subprocess.run([os.environ["VOLLEY_BINARY"], "get", "1:0", "--source"], capture_output=True, text=True, check=True)
    assert f"not copied: {item}" in done.stdout
    assert "the value of API_KEY is in" in done.stderr
