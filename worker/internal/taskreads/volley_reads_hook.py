# SPDX-License-Identifier: Apache-2.0
"""Tells Volley's worker which files and modules this process uses.

A record is "KIND SIZE MTIME NAME" and a zero byte: see hook_log.go. The hook keeps no descriptor, thread or lock, so
a process may fork or be killed at any time. It imports nothing that Python has not loaded already.
"""

import os
import sys

import volley_project_copy

HERE = os.path.dirname(__file__)
MAX_RECORDS = 55000
# The kinds that only serve warnings end here, and so take at most half as many from the others.
MAX_RECORDS_WITH_DETAILS = 10000
IMPORT_SYSTEM = ("importlib._bootstrap", "_frozen_importlib", "zipimport", "importlib.metadata", "importlib_metadata", "pkg_resources")
# The files that this module reads are in the identities of their records.
RECORD_READER = "volley._batches.record_file"
# The worker learns where these are loaded from, to warn of unused and hidden GPUs.
GPU_LIBRARIES = ("torch", "jax", "tensorflow", "cupy", "paddle", "mxnet", "pycuda", "cudf", "cuml", "tensorrt")
# Programs and their tests may replace these later.
real_stat, real_open, real_write, real_close, real_getcwd = os.stat, os.open, os.write, os.close, os.getcwd


class Log:
    """The file that all processes of a task append to."""

    def __init__(self) -> None:
        self.path = os.environ["VOLLEY_READS"]
        self.workdir = os.path.realpath(os.environ.get("VOLLEY_WORKDIR", ".")) + "/"
        self.library = os.path.dirname(os.__file__) + "/"
        self.records = {}  # type: dict[tuple[str, str], bytes]

    def append(self, data: bytes) -> None:
        try:
            descriptor = real_open(self.path, os.O_WRONLY | os.O_APPEND)
            try:
                if real_write(descriptor, data) < len(data):
                    raise OSError
            finally:
                real_close(descriptor)
        except OSError:
            os.truncate(self.path, 0)  # the worker takes a log without its header for a gap

    def add(self, kind: str, name: str, has_state: bool = False) -> None:
        if kind in "oauR" and len(self.records) >= MAX_RECORDS_WITH_DETAILS:
            return
        if len(self.records) >= MAX_RECORDS:
            kind, name, has_state = "x", "", False
        key = "r" if kind == "t" else kind, name  # the open of a file replaces a test for it
        if kind == "o" and key in self.records:
            kind = "O"
            key = kind, name
        known = self.records.get(key)
        if kind == "r" and (("o", name) in self.records or (known or b"").startswith(b"m")):
            self.add("R", name, has_state)
        if known is not None and not (kind == "r" and known.startswith(b"t")):
            return
        size = modified = 0
        if has_state:
            try:
                state = real_stat(name)
                size, modified = state.st_size, state.st_mtime_ns
                if kind in "rt" and state.st_mode & 0o170000 != 0o100000:
                    kind = "d"
            except OSError:
                if kind == "R":
                    return
                kind = "m"
                if is_side_effect_of_copy():
                    self.add("u", name)
        record = os.fsencode(" ".join((kind, str(size), str(modified), name))) + b"\0"
        self.append(record)
        self.records[key] = record

    def add_path(self, kind: str, path: object) -> None:
        if not isinstance(path, (str, bytes, os.PathLike)):
            return
        name = os.fsdecode(path)
        if name == self.path or "\0" in name:
            return
        if kind == "r" and name.endswith("/__init__.py"):
            self.add_gpu_library(name)
        _, is_installed, below = name.partition("/site-packages/")
        if is_installed:
            top = below.partition("/")[0]
            if below.endswith("/entry_points.txt"):
                self.add("e", "")
            elif not top.endswith("-info"):
                self.add("i", top)
        elif not name.startswith((self.library, "/proc/", "/sys/")):
            self.add(kind, name if name.startswith("/") else real_getcwd() + "/" + name, kind in "rtl")

    def add_gpu_library(self, file: str) -> None:
        """Note the package of an __init__.py if it is being imported, and not only looked for."""
        folder = file.rpartition("/")[0]
        module = folder.rpartition("/")[2]
        if module in GPU_LIBRARIES and sys.modules.get(module) is not None:
            attributes = object.__getattribute__(sys.modules[module], "__dict__")  # getattr would load a lazy module
            if attributes.get("__file__") == file:
                self.add("g", folder)

    def add_program(self, program: "str | bytes", words: "list[str]", env: "dict[str, str] | None") -> None:
        """Note a new process, unless it is a Python that will load this hook."""
        name, variables = os.path.basename(os.fsdecode(program)), os.environ if env is None else env
        if name.startswith("python") and "VOLLEY_READS" in variables and HERE in variables.get("PYTHONPATH", ""):
            options = [word for word in map(os.fsdecode, words) if word[:1] == "-" and word[:2] != "--"]
            if not set("".join(options)) & set("EIS"):
                return
        self.add("x", name)

    def continue_in_next_task(self) -> None:
        """Begin the log of a task that was forked from a process of an earlier one."""
        self.records = {key: record for key, record in self.records.items() if not (key[1] + "/").startswith(self.workdir)}
        self.records = {key: record for key, record in self.records.items() if key[0] not in "oOaR"}  # the earlier task's own work
        self.path = os.environ["VOLLEY_READS"]
        self.append(b"".join(self.records.values()))


def is_called_by(modules: "tuple[str, ...]", depth: int) -> bool:
    """Report whether the caller's caller, or one so many frames above it, is in one of the modules."""
    try:
        return str(sys._getframe(2 + depth).f_globals.get("__name__")).startswith(modules)
    except ValueError:
        return False


def is_side_effect_of_copy() -> bool:
    """Report whether shutil or realpath looks at a path, as they do before a write, and not the program itself."""
    frame = sys._getframe(2)
    for _ in range(6):
        if frame.f_globals.get("__name__") == "shutil" or frame.f_code.co_name in ("realpath", "_joinrealpath", "resolve"):
            return True
        if frame.f_back is None:
            break
        frame = frame.f_back
    return False


EVENTS = frozenset((
    "open", "import", "exec", "sqlite3.connect", "os.link", "os.listdir", "os.scandir", "os.rename", "os.remove", "os.mkdir",
    "subprocess.Popen", "os.exec", "os.posix_spawn", "os.system", "socket.connect", "shutil.copyfile", "volley.forked", "volley.linked",
))  # fmt: skip


def on_event(event: str, args: tuple) -> None:
    if event not in EVENTS:
        return
    try:
        if event == "open":
            if is_called_by((RECORD_READER,), 0):
                return
            if args[2] & (os.O_WRONLY | os.O_RDWR | os.O_TRUNC):
                volley_project_copy.project.replace_link(args[0], keeps_content=not args[2] & os.O_TRUNC)
                log.add_path("o" if args[2] & os.O_TRUNC else "a", args[0])
            if args[2] & (os.O_WRONLY | os.O_TRUNC | os.O_EXCL):
                log.add_path("w", args[0])
            elif not (is_called_by(("linecache",), 1) and str(args[0]).endswith(".py")):  # it only quotes a line in a warning
                log.add_path("r", args[0])
                if isinstance(args[0], str) and "/__pycache__/" in args[0]:
                    folder, _, name = args[0].rpartition("/__pycache__/")
                    log.add_path("r", folder + "/" + name.partition(".")[0] + ".py")
        elif event == "import":
            log.add_path("r", args[1])  # the file of a compiled module, or None
        elif event == "exec":
            file = getattr(args[0], "co_filename", "")
            if file.endswith(".py") and "/site-packages/" not in file:
                log.add_path("c", file)
        elif event == "sqlite3.connect" and str(args[0]).startswith("file:"):
            first, *escaped = os.fsencode(args[0])[5:].partition(b"?")[0].split(b"%")
            log.add_path("r", first + b"".join(bytes([int(part[:2], 16)]) + part[2:] for part in escaped))
        elif event in ("sqlite3.connect", "os.link"):
            log.add_path("r", args[0])
            if event == "sqlite3.connect":
                log.add_path("a", args[0])
        elif event in ("os.listdir", "os.scandir"):
            if is_called_by(IMPORT_SYSTEM, 0):
                log.add_path("s", args[0] or ".")
            elif not is_called_by((volley_project_copy.__name__,), 0):
                log.add_path("l", args[0] or ".")
                log.add_path("l", volley_project_copy.project.find_completed_original(args[0] or "."))
        elif event in ("os.rename", "os.remove", "os.mkdir"):
            if not is_called_by((volley_project_copy.__name__,), 0):
                log.add_path("w", args[0])
                log.add_path("w", args[1])
                if event == "os.rename":
                    log.add_path("o", args[1])
        elif event == "volley.forked":
            log.continue_in_next_task()
            volley_project_copy.project.continue_in_next_task()
        elif event == "volley.linked":
            log.add("k", args[0])
        elif event in ("socket.connect", "shutil.copyfile"):
            if not (event == "socket.connect" and isinstance(args[1], (str, bytes))):  # a Unix socket
                log.add("f", "")
        elif event == "os.system":
            log.add("x", "sh")
        else:
            log.add_program(args[0], args[1], args[-1])
    except OWN_ERRORS as error:
        give_up(error)


OWN_ERRORS = (OSError, ValueError, TypeError, LookupError, AttributeError, RecursionError)


def give_up(error: Exception) -> None:
    """Leave a gap in the record for an error of the hook. One from a signal handler is the program's."""
    if isinstance(error, TimeoutError):
        raise error
    try:
        log.add("x", "")
    except OWN_ERRORS:
        return


class ObservedLookup:
    """Stands in for os.stat or the like, which raise no audit event. Like them, it does not become a method in a class."""

    def __init__(self, name: str) -> None:
        self.__wrapped__ = real = getattr(os, name)
        self.__name__ = self.__qualname__ = name
        self.__module__, self.__doc__ = "os", real.__doc__
        for functions in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks, os.supports_effective_ids):
            if real in functions:
                functions.add(self)

    def __call__(self, *args: object, **options: object) -> object:
        try:
            if options.get("dir_fd") is None and not is_called_by(("linecache",), 0) and not is_called_by(("inspect",), 1):
                log.add_path("t", args[0] if args else options.get("path"))
        except OWN_ERRORS as error:
            give_up(error)
        try:
            return self.__wrapped__(*args, **options)
        except Exception as error:
            error.__traceback__ = None  # tracebacks do not show this frame
            raise

    def __reduce__(self) -> str:
        return self.__name__

    def __repr__(self) -> str:
        return repr(self.__wrapped__)


class ModuleObserver:
    """A finder that finds nothing. import_module and find_spec raise no audit event."""

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> None:
        try:
            folder = str(path[0]) if isinstance(path, list) and len(path) == 1 else ""
            if "/site-packages/" not in folder and "/dist-packages/" not in folder and not folder.startswith(log.library):
                log.add("i", name.rpartition(".")[2])
        except OWN_ERRORS as error:
            give_up(error)

    @staticmethod
    def find_distributions(context: object = None) -> tuple:
        ModuleObserver.find_spec((getattr(context, "name", None) or "").partition(".")[0])
        return ()

    @staticmethod
    def invalidate_caches() -> None:
        pass


def install_hook() -> None:
    sys.addaudithook(on_event)
    sys.meta_path.insert(0, ModuleObserver)
    for name in ("stat", "lstat", "access"):
        setattr(os, name, ObservedLookup(name))
    for program in [sys.executable, *getattr(sys, "argv", ())[:1]]:
        log.add("p", os.path.basename(program))
    log.add("y", "\n".join([sys.version.split()[0], sys.executable or "", *(path for path in sys.path if path.endswith("-packages"))]))
    for name in list(sys.modules):  # .pth files have imported some
        log.add("b", name.partition(".")[0])


try:
    volley_project_copy.project.redirect()
    log = Log()
    install_hook()
except OWN_ERRORS:
    pass  # without a record of its start, the process counts as not observed
