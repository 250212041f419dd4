# SPDX-License-Identifier: Apache-2.0
"""The folder in which benchmarks of users' work run: a git project with tracked files and a `.venv`.

An empty folder would hide what Volley spends on a project's files, which can be more than all the rest.
"""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
import venv
from collections.abc import Iterator, Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

USUAL_FILES = 300
FILES_IN_A_FOLDER = 15
FILE_BYTES = 1400

# They would send the commands to a cluster or to another repository, or give tasks another Python. With the last,
# the clone's Python package would be compiled at each start, which no installed package is.
FOREIGN_VARIABLES = ("VOLLEY_", "GIT_", "CONDA_", "VIRTUAL_ENV", "PYTHONDONTWRITEBYTECODE")


class Project:
    """A project's `folder`, with the variables (`env`) and the `python` that its user's shell would have."""

    def __init__(self, scratch: Path) -> None:
        self.folder = scratch / "project"
        self.python = Path(sys.executable).resolve()
        self.env = {name: value for name, value in os.environ.items() if not name.startswith(FOREIGN_VARIABLES)}
        self.env.update(
            # The interpreter itself comes first: the shim of a version manager costs more than a short task.
            PATH=os.pathsep.join([str(self.python.parent), os.environ["PATH"]]),
            VOLLEY_BINARY=os.environ.get("VOLLEY_BINARY", str(ROOT / "bin/volley")),
            VOLLEY_DIR_CEILING=str(self.folder),
            XDG_CACHE_HOME=str(scratch / "cache"),
            XDG_CONFIG_HOME=str(scratch / "config"),
            GIT_CONFIG_GLOBAL=os.devnull,
            AWS_EC2_METADATA_DISABLED="true",
        )
        self.folder.mkdir()

    def commit(self, files: Mapping[str, str]) -> None:
        """Writes the files, by their paths in the project, and has git track them."""
        an_hour_ago = time.time() - 3600
        for name, text in files.items():
            path = self.folder / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            os.utime(path, (an_hour_ago, an_hour_ago))
        author = ["-c", "user.name=bench", "-c", "user.email=bench@example.com"]
        for arguments in (["init", "-q"], ["add", "."], [*author, "-c", "gc.auto=0", "commit", "-q", "-m", "Begin"]):
            subprocess.run(["git", *arguments], cwd=self.folder, env=self.env, check=True)

    def install(self, environment: Path) -> None:
        """Makes and activates a `.venv` with the packages of another virtual environment of this Python."""
        target = self.folder / ".venv"
        venv.create(target, symlinks=True)
        for packages in environment.glob("lib/python*/site-packages"):
            shutil.copytree(packages, target / packages.relative_to(environment), copy_function=link_or_copy, dirs_exist_ok=True)
        self.python = target / "bin/python"
        self.env.update(VIRTUAL_ENV=str(target), PATH=os.pathsep.join([str(self.python.parent), self.env["PATH"]]))

    def forget_runs(self) -> None:
        """Removes all that Volley has stored or cached, so that the next run is a first one."""
        with tempfile.TemporaryDirectory(dir=self.folder.parent) as trash:  # it can remove read-only folders
            for path in (self.folder / ".volley", Path(self.env["XDG_CACHE_HOME"])):
                if path.exists():
                    path.rename(Path(trash, path.name))


def link_or_copy(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


def generate_modules(count: int) -> dict[str, str]:
    """Returns modules that nothing imports, each with its own content."""
    modules = {}
    for number in range(count):
        folder = number // FILES_IN_A_FOLDER
        line = f"VALUE = {number:<29}\n"
        modules[f"src/part{folder // 10}/package{folder % 10}/module{number}.py"] = line * (FILE_BYTES // len(line))
    return modules


def read_sources(*paths: str | Path) -> dict[str, str]:
    """Returns files of a benchmark as sources for the top of a project."""
    return {Path(path).name: Path(path).read_text() for path in paths}


@contextlib.contextmanager
def create(sources: Mapping[str, str], files: int = USUAL_FILES, environment: Path | None = Path(sys.prefix)) -> Iterator[Project]:
    """Yields a project that tracks the sources and so many other files. Its `.venv` has the packages of `environment`."""
    scratch = ROOT / ".bench"  # on the disk of the clone: in a tmpfs, fsync would be free
    scratch.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=scratch) as folder:
        project = Project(Path(folder))
        project.commit({".gitignore": ".venv/\n__pycache__/\n", **generate_modules(files), **sources})
        if environment:
            project.install(environment)
        yield project
