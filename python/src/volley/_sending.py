# SPDX-License-Identifier: Apache-2.0
"""Makes a job of a function."""

from __future__ import annotations

import contextlib
import fcntl
import functools
import importlib.machinery
import importlib.util
import io
import marshal
import os
import pickle
import re
import shlex
import shutil
import sys
import threading
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cloudpickle

from ._errors import VolleyError
from ._follower import EventHandler
from ._foreign_arguments import refuse_foreign_arguments
from ._job import Job, preview, start
from ._pickling import dumps, dumps_for_node
from ._plan import Plan
from ._preload_list import list_preloads
from ._process_state import LIMITS
from ._project_paths import is_path_in, serve_with_moved_paths
from ._scratch import scratch_folder as scratch_folder
from ._settings import attach_settings, find_process_settings, find_settings
from ._snapshots import Place, watch_modules
from ._sources import find_sources
from ._streams import Draws
from ._survey import Survey
from ._task import in_task
from ._version_parts import VersionParts
from ._warning_kinds import KINDS
from ._warnings import current_log
from ._worker import EXIT_CANNOT_LOAD, is_callable_class

# Holds a function during its submit. Inputs must be in the project, and outside .volley.
_FOLDER = ".volley-function"
_WARN_BYTES = 10_000_000
_MAX_BYTES = 64 << 20
_VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
# The name is that of provenance.PortableVersionPart in Go.
_PORTABLE_VERSION = "the version in any folder"
_ADVICE_ON_VARIABLES = KINDS["large-function"].remedy
_EXIT_HANDLER = r"\batexit\b|\bweakref\.finalize\(|\bdef __del__\("
_OWN_KEYS = ("command", "run", "sweep", "map", "array", "steps", "schedule")

# Any Python can run this as far as the comparison.
_MAIN = f"""import os, sys
if "%d.%d" % sys.version_info[:2] != "{_VERSION}":
    sys.stderr.write("the script has Python {_VERSION}, but node %s has %d.%d: install {_VERSION} there, or name it with python=\\n"
                     % ((os.environ["VOLLEY_NODE"],) + sys.version_info[:2]))
    sys.exit({EXIT_CANNOT_LOAD})
def never_called():
    import volley_function_uses
sys.path.insert(0, os.path.abspath("{_FOLDER}/runtime.zip"))
if __name__ == "__main__":
    from volley._worker import main
    main("{_FOLDER}/function.pickle")
else:  # in a process that the function has spawned
    from volley._worker import load_in_child
    load_in_child(globals())
"""


def to_job_keys(name: str, needs: dict[str, Any]) -> dict[str, Any]:
    """Translate the short forms among `needs`. The others are keys of a job file, which volley checks."""
    keys: dict[str, Any] = {"name": name} | {key: value for key, value in needs.items() if value is not None and value != ()}
    for key in keys.keys() & _OWN_KEYS:
        raise TypeError(f"{key}= is not for a function: use volley.run")
    for key in keys.keys() & {"max_workers", "workers", "n_jobs", "processes"}:
        raise TypeError(f"{key}= is not an option here: concurrency= limits the processes of a map or sweep")
    refuse_foreign_arguments(keys)
    resources = {key: keys.pop(key) for key in ("cpu", "memory", "gpu") if key in keys}
    if resources:
        keys["resources"] = {**keys.get("resources", {}), **resources}
    retries = keys.pop("retries", 0)
    if retries:
        keys["retry"] = {"attempts": retries + 1, "rules": [{"onExitCode": EXIT_CANNOT_LOAD, "action": "EXIT"}]}
    if isinstance(keys.get("timeout"), int | float):
        keys["timeout"] = f"{keys['timeout']:.3f}s"
    if isinstance(keys.get("inputs"), str | os.PathLike):
        keys["inputs"] = [keys["inputs"]]
    return keys


def name_function(function: Any) -> str:
    function = function.func if isinstance(function, functools.partial) else function
    return re.sub(r"[^A-Za-z0-9_]", "", getattr(function, "__name__", type(function).__name__)).strip("_")[:100] or "function"


class Shipment:
    """A function on its way to tasks."""

    def __init__(self, function: object, *, may_fork: bool = False, guesses_draws: bool = True) -> None:
        if not callable(function):
            raise TypeError(f"want a function or a class, not a {type(function).__name__}")
        self.survey = Survey()
        self.function = function
        self._may_fork = may_fork
        self.flags: list[str] = []
        self.code_arguments: dict[str, object] = {"fn": function}
        """The arguments of the user's call that make up the function. A plan names them, and `options` too."""
        self.options: dict[str, object] = {}
        """The arguments that the caller has put into reuse.version."""
        try:
            self._digest = self.survey.digest(function)
        except (TypeError, pickle.PicklingError) as error:
            raise TypeError(f"{name_function(function)} cannot be sent: {error}{self._name_variable()}. {_ADVICE_ON_VARIABLES}") from error
        if isinstance(function, functools.partial) and is_callable_class(function):
            self._digest += b"instance"  # stored results may be of the class itself, called with each item
        self._class_count = len(self.survey.classes)
        watch_modules()
        survey = self.survey
        self.draws = Draws(function, survey.program(), survey.generators.values(), survey.modules, survey.variables, guesses=guesses_draws)

    def start(self, operation: str, own: dict[str, Any], needs: dict[str, Any], entry: object, on_event: EventHandler | None = None) -> Job:
        """Submit a job with the keys of `needs` and `own`, whose tasks call entry(function, classes)."""
        with self._stage_job(operation, own, needs, entry) as arguments:
            job = start(**arguments, on_event=on_event)
        self.draws.move_on(is_cached=not needs.get("fresh") and needs.get("reuse") is not False)
        return job

    def preview(self, operation: str, own: dict[str, Any], needs: dict[str, Any], entry: object) -> Plan:
        """Print and return what `start` would do."""
        with self._stage_job(operation, own, needs, entry) as arguments:
            return preview(**arguments)

    @contextlib.contextmanager
    def _stage_job(self, operation: str, own: dict[str, Any], needs: dict[str, Any], entry: object) -> Iterator[dict[str, Any]]:
        """Put the job's files in place, and yield the arguments for its run."""
        keys = to_job_keys(name_function(self.function), needs) | own
        on, fresh, version, workdir = (keys.pop(key, None) for key in ("on", "fresh", "version", "workdir"))
        keys["run"] = _to_launch_script(keys.pop("python", None))
        env = keys["env"] = dict(keys.get("env", {}))
        roots = _find_import_roots()
        watch_modules()
        sent_settings = {} if operation == "run-calls" else self._find_settings()  # a call has its own
        settings = {place: value for place, value in sent_settings.items() if place not in LIMITS}
        if self.draws.exist:
            settings["random", "streams"] = self.draws.streams.seeds
            self.draws.set_apart(self._digest)
        settings_digest = self.survey.digest(settings) if settings else b""
        program = self.survey.program()
        env["PYTHONPATH"] = os.pathsep.join(filter(None, [*roots, env.get("PYTHONPATH")]))
        if workdir is not None:
            workdir = os.path.abspath(workdir)
        parts = VersionParts()
        portable: list[dict[str, str]] = []
        if keys.get("reuse") is not False:
            reuse = keys["reuse"] = dict(keys["reuse"]) if isinstance(keys.get("reuse"), dict) else {}
            of_items = list(self.survey.classes.values())[self._class_count :]
            code = [self._digest + settings_digest, of_items] if version is None else repr(version).encode()
            if version is None:
                parts.add_arguments(self.code_arguments)
                parts.add_settings(settings)
                parts.add_value("the classes of the items", of_items)
            parts.add_value("the version of Python", _VERSION)
            parts.add_arguments({"version": repr(version), "workdir": workdir, 'reuse["version"]': reuse.get("version")} | self.options)
            if operation == "run-batches":
                portable = self._describe_in_any_folder([self.function, settings] if version is None else repr(version), workdir, reuse)
            elif version is None and workdir is None:
                portable = self._describe_in_any_folder([self.function, settings, of_items], workdir, reuse)
            reuse["version"] = self.survey.digest([code, repr([_VERSION, workdir, reuse.get("version")]).encode()]).hex()[:32]
            reuse["ignore"] = [*reuse.get("ignore", ()), _FOLDER]
        if operation in ("run-map", "run-sweep"):
            entry = functools.partial(serve_with_moved_paths, entry, os.getcwdb())
        files = {
            "main.py": _MAIN.encode(),
            "runtime.zip": _pack_runtime(),
            "function.pickle": self._pickle_with(entry, workdir, sent_settings, program),
            "volley_function_uses.py": program.encode(errors="replace"),
        }
        if self._may_fork:
            files["preload"] = "\n".join(list_preloads(program, self.survey.modules)).encode()
        keys["inputs"] = [*keys.get("inputs", ()), *(f"{_FOLDER}/{name}" for name in files)]
        listed = parts.list_parts() + portable
        with _staged(files):
            yield {"job": keys, "fresh": bool(fresh), "on": on, "flags": self.flags, "operation": operation, "version_parts": listed}

    def _find_settings(self) -> dict[Place, Any]:
        return find_settings(self.survey.modules, self.survey.variables, self.survey.names) | find_process_settings(self.survey.modules)

    def _describe_in_any_folder(self, code: object, workdir: str | None, reuse: dict[str, Any]) -> list[dict[str, str]]:
        """Return a part by which the function is known in another copy of its project, if the version has the project's path."""
        project = os.getcwd()
        if not any(is_path_in(project, text) for text in [workdir, *self.survey.texts]):
            return []
        digest = Survey(project).digest([code, _VERSION, workdir, repr(reuse.get("version"))])
        return [{"name": _PORTABLE_VERSION, "digest": digest.hex()[:32]}]

    def _pickle_with(self, entry: object, workdir: str | None, settings: dict[Place, Any], program: str) -> bytes:
        texts = [program, *(source.text for source in find_sources(self.survey.modules).values())]
        has_exit_handlers = "atexit" in self.survey.modules or any(re.search(_EXIT_HANDLER, text) for text in texts)
        streams = self.draws.streams if self.draws.exist else None
        folder = workdir and os.fsencode(workdir)  # as bytes it is never moved
        parts = entry, self.function, self.survey.classes, folder, streams, has_exit_handlers
        data = dumps_for_node(attach_settings(parts, settings) if settings else parts)
        if len(data) >= _WARN_BYTES:
            message = f"{name_function(self.function)} brings {len(data) / 1e6:.0f} MB along{self._name_variable()}"
            if len(data) > _MAX_BYTES:
                raise VolleyError(f"{message}. {_ADVICE_ON_VARIABLES}. The most is 64 MiB")
            current_log().warn("large-function", name_function(self.function), message, stacklevel=6, bytes=str(len(data)))
        return data

    def _name_variable(self) -> str:
        """Name the variable that cannot be pickled, or else the largest."""
        sizes: dict[str, float] = {}
        for name, value in self.survey.variables.items():
            if not isinstance(value, type) and not hasattr(value, "__code__"):
                sizes[name] = float("inf")
                with contextlib.suppress(Exception):
                    sizes[name] = len(dumps(value))
        return f"; see its variable `{max(sizes, key=sizes.__getitem__)}`" if sizes else ""


def _to_launch_script(python: str | None) -> str:
    """Prefer the script's own interpreter, and on a node that lacks it one of the same version."""
    own = shlex.quote(os.fspath(python or sys.executable))
    lines = ["# The arguments of a sweep are in $VOLLEY_PARAMS.", f"if command -v {own} >/dev/null; then exec {own} {_FOLDER}/main.py; fi"]
    if python is None:
        for version in (_VERSION, "3"):
            name = f"python{version}"
            if Path(shutil.which(name) or sys.executable).parent != Path(sys.executable).parent:
                name = f"python$(echo {version})"  # volley sends the environment of a program that it can read here
            lines.append(f"if {name} -V >/dev/null 2>&1; then exec {name} {_FOLDER}/main.py; fi")
    return "\n".join([*lines, f'echo "node $VOLLEY_NODE has no" {own} >&2', f"exit {EXIT_CANNOT_LOAD}"])


def _find_import_roots() -> list[str]:
    """Return the folders of sys.path that are not the interpreter's. Those nearby are relative, so their modules are sent."""
    roots = []
    is_before_library = True  # as the folders of PYTHONPATH are
    for path in (Path(entry).resolve() for entry in sys.path):
        is_before_library &= path != Path(os.__file__).parent.resolve()
        if not path.is_dir():
            continue
        is_installed = any(re.fullmatch(r"python3\.\d+t?|(site|dist)-packages", part) for part in path.parts)
        if not is_installed and path != Path(__file__).resolve().parent.parent:
            relative = os.path.relpath(path)
            roots.append(str(path) if relative.startswith("../..") else relative)
        elif is_before_library and (is_installed or any(path.glob("*.dist-info"))):
            roots.append(str(path))
    return list(dict.fromkeys(roots))


@functools.cache
def _pack_runtime() -> bytes:
    """Return this package and cloudpickle, compiled, so that nodes need neither."""
    header = importlib.util.MAGIC_NUMBER + bytes(12)  # of a .pyc: no flags, time or size
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w") as archive:
        for package in (Path(__file__).parent, Path(cloudpickle.__file__).parent):
            for source in sorted(package.rglob("*.py")):
                code = importlib.machinery.SourceFileLoader(source.stem, str(source)).get_code(source.stem)
                archive.writestr(zipfile.ZipInfo(f"{source.relative_to(package.parent)}c"), header + marshal.dumps(code))
    return file.getvalue()


_thread_locks: dict[int, threading.Lock] = {}  # by process: a fork may copy one that is held


@contextlib.contextmanager
def _staged(files: dict[str, bytes]) -> Iterator[None]:
    """Put files into the folder, which the scripts of a project use in turn."""
    folder = Path(_FOLDER).resolve()
    if in_task() and not os.path.exists(__file__):  # from runtime.zip
        raise VolleyError('a sent function cannot send functions; if an import does so, guard it with `if __name__ == "__main__"`')
    with _thread_locks.setdefault(os.getpid(), threading.Lock()), _lock_folder(folder) as lock:
        try:
            lock.write(b"*\n")
            for name, data in files.items():
                (folder / name).write_bytes(data)
            yield
        finally:
            for name in (*files, ".gitignore"):
                (folder / name).unlink(missing_ok=True)
            lock.close()  # NFS keeps an open file in the folder
            with contextlib.suppress(OSError):  # the next script has come
                folder.rmdir()


def _lock_folder(folder: Path) -> io.FileIO:
    """Make the folder and lock its .gitignore. The holder removes both, so whoever has waited begins again."""
    while True:
        with contextlib.suppress(FileExistsError):
            folder.mkdir()
        with contextlib.suppress(FileNotFoundError), contextlib.ExitStack() as cleanup:
            lock = cleanup.enter_context(io.FileIO(folder / ".gitignore", "a"))
            fcntl.lockf(lock, fcntl.LOCK_EX)
            if os.path.samestat(os.fstat(lock.fileno()), os.stat(lock.name)):
                cleanup.pop_all()
                return lock
