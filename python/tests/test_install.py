# SPDX-License-Identifier: Apache-2.0
import subprocess
import sys
from pathlib import Path

import pytest
from isolation import REPOSITORY, SHELL_ENVIRON

SCRIPT = """
import volley

def square(n):
    return n * n

print(sum(volley.map(square, range(1000))))
"""


@pytest.mark.long
@pytest.mark.parametrize("source", ["folder", "git"])
def test_install_and_run(source, tmp_path_factory, monkeypatch):
    environment = tmp_path_factory.mktemp("venv")
    monkeypatch.delenv("VOLLEY_BINARY")
    monkeypatch.delenv("PYTHONPATH")
    subprocess.check_call([sys.executable, "-m", "venv", "--without-pip", environment])
    pip = [sys.executable, "-m", "pip", "--python", environment]
    package = f"git+{REPOSITORY.as_uri()}#subdirectory=python" if source == "git" else REPOSITORY / "python"
    subprocess.check_call([*pip, "install", package], env=SHELL_ENVIRON)

    Path("squares.py").write_text(SCRIPT)
    assert subprocess.check_output([environment / "bin/python", "squares.py"]) == b"332833500\n"
    Path("job.yaml").write_text("run: echo hello")
    assert subprocess.check_output([environment / "bin/volley", "run", "job.yaml", "--logs"]) == b"hello\n"
    assert list(environment.rglob("volley/py.typed")) and list(environment.rglob("hydra_plugins/volley_launcher/_task.py"))
