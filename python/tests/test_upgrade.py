# SPDX-License-Identifier: Apache-2.0
"""An upgrade of Volley repeats no work, and one of another package does."""

import shutil
import subprocess
import sys
import venv
from pathlib import Path

import cloudpickle
import pytest
from isolation import REPOSITORY, SHELL_ENVIRON

import volley

HELPER = """
import os, answers, volley
def ask(question):
    return os.urandom(8).hex()
"""

SCRIPT = """
import helper, volley
def trial(rate):
    volley.report(loss=rate)
    return {"answer": helper.ask(rate)}
print(*volley.map(helper.ask, ["a"]))
sweep = volley.sweep(trial, {"rate": [1]})
sweep.wait()
print(*(row["answer"] for row in sweep.results()))
"""


def make_environment(folder: Path) -> Path:
    """Return the site-packages of a new environment, for a project that uses the package `answers`."""
    venv.create(folder, symlinks=True)
    Path("helper.py").write_text(HELPER)
    Path("script.py").write_text(SCRIPT)
    site = next(folder.glob("lib/python*/site-packages"))
    install_answers(site, "1")
    return site


def record_install(site: Path, name: str, version: str, files: list[Path]) -> None:
    """Write the metadata of a package as pip does, in place of an earlier version's."""
    for earlier in site.glob(f"{name}-*.dist-info"):
        shutil.rmtree(earlier)
    record = site / f"{name}-{version}.dist-info" / "RECORD"
    record.parent.mkdir()
    record.write_text("".join(f"{file.relative_to(site)},,\n" for file in [*files, record]))


def install_answers(site: Path, version: str) -> None:
    (site / "answers.py").write_text(f"VERSION = {version}\n")
    record_install(site, "answers", version, [site / "answers.py"])


def install_volley(site: Path, version: str, checkout: Path | None) -> None:
    """Install this package under a version, with other files for each. With a checkout, the install is editable."""
    package = (checkout or site) / "volley"
    shutil.rmtree(package, ignore_errors=True)
    shutil.copytree(Path(volley.__file__).parent, package, ignore=shutil.ignore_patterns("__pycache__"))
    with (package / "_task.py").open("a") as module:
        module.write(f"# {version}\n")
    files = sorted(package.rglob("*.*"))
    if checkout:
        files = [site / "_volley_batch.pth"]
        files[0].write_text(f"{checkout}\n")
    record_install(site, "volley_batch", version, files)


def run_script(environment: Path) -> set[bytes]:
    answers = set(subprocess.check_output([environment / "bin/python", "script.py"]).split())
    assert len(answers) == 2
    return answers


@pytest.mark.parametrize("is_editable", [False, True])
def test_only_other_packages_count(
    is_editable: bool, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.delenv("PYTHONPATH")
    environment = tmp_path_factory.mktemp("venv") if is_editable else Path(".venv").absolute()
    checkout = tmp_path_factory.mktemp("checkout") if is_editable else None
    site = make_environment(environment)
    shutil.copytree(Path(cloudpickle.__file__).parent, site / "cloudpickle")
    install_volley(site, "1.0", checkout)
    answers = run_script(environment)

    install_volley(site, "1.1", checkout)
    assert run_script(environment) == answers

    install_answers(site, "2")
    assert run_script(environment).isdisjoint(answers)
    assert "(answers 1 is now 2)" in capfd.readouterr().err


@pytest.mark.long
@pytest.mark.parametrize("release", ["c7b37c11", "05949873", "367badf3"])
def test_upgrade_from_a_release(release: str, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("VOLLEY_BINARY")
    monkeypatch.delenv("PYTHONPATH")
    environment = tmp_path_factory.mktemp("venv")
    site = make_environment(environment)
    install = [sys.executable, "-m", "pip", "--python", str(environment), "install"]
    subprocess.check_call([*install, f"git+{REPOSITORY.as_uri()}@{release}#subdirectory=python"], env=SHELL_ENVIRON)
    answers = run_script(environment)

    subprocess.check_call([*install, REPOSITORY / "python"], env=SHELL_ENVIRON)
    assert run_script(environment) == answers

    install_answers(site, "2")
    assert run_script(environment).isdisjoint(answers)
