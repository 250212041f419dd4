# SPDX-License-Identifier: Apache-2.0
"""Imports libraries before a fork, and makes them look newly imported after it."""

from __future__ import annotations

import contextlib
import functools
import gc
import os
import random
import re
import signal
import sys
import warnings
from collections.abc import Callable, Iterator
from pathlib import Path
from types import FrameType
from typing import Any

from ._generators import MAX_CHOSEN_SEED

# Arrow's allocator starts this thread at import, and does without it after a fork.
_HARMLESS_THREAD = "(jemalloc_bg_thd"
# A library that asks for the folder at import might write there in each trial. These want it for diagnostics.
_HARMLESS_GETCWD = ("rich", "torch._dynamo.config", "transformers.utils.auto_docstring")
# importlib.metadata keeps each archive of sys.path open, and reads no more from this one.
_HARMLESS_FILES = (" /dev/null", " /dev/urandom", "/.volley-function/runtime.zip")
_PF_EXITING = 4


class Preloaded:
    """What the imports have done besides defining things."""

    def __init__(self, imports: list[str]) -> None:
        self._is_tied_to_task = False
        self._made_folders: list[tuple[Any, int]] = []
        self._is_seeded: dict[Any, bool] = {}  # by random.Random, or the module for its own
        self._resources, self._files = _list_shared_resources(), set(os.listdir())
        had_gc = gc.isenabled()
        gc.disable()  # imports leave little garbage, and looking for it takes a tenth of their time
        with (
            _watching(os, "mkdir", self._note_folder),
            _watching(os, "getcwd", self._note_getcwd),
            _watching(os.environ, "encodekey", self._note_variable),
            _watching(random.Random, "seed", self._note_seed),
            _watching(random, "seed", functools.partial(self._note_seed, random)),
        ):
            try:
                for module, *names in map(str.split, imports):
                    __import__(module, fromlist=names)
            except Exception:  # the trial meets it again, where it may be expected
                self._is_tied_to_task = True
        self._random_state = random.getstate()
        self._numpy_generators = _find_unseeded_numpy_generators()
        if _list_shared_resources() - self._resources:
            gc.collect()  # garbage may hold them
        gc.freeze()  # or each collection in a trial would copy the pages of all these objects
        if had_gc:
            gc.enable()

    def _note_folder(self, path: Any, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        if dir_fd is None:
            self._made_folders.append((path, mode))

    def _note_getcwd(self) -> None:
        caller = _find_library_caller()
        self._is_tied_to_task |= bool(caller and caller.f_globals.get("__name__") not in _HARMLESS_GETCWD)

    def _note_variable(self, name: str) -> None:
        caller = _find_library_caller() if name.startswith(("VOLLEY", "AWS_BATCH", "PWD")) else None
        self._is_tied_to_task |= bool(caller and name in caller.f_code.co_consts)  # else it goes through all of them

    def _note_seed(self, generator: object, a: object = None, version: int = 2) -> None:
        self._is_seeded[generator] = a is not None

    def is_safe_to_fork(self) -> bool:
        """An initialised CUDA has open devices and threads."""
        if self._is_tied_to_task or _list_shared_resources() - self._resources or set(os.listdir()) - self._files:
            return False
        if len(sys._current_frames()) > 1:
            return False
        if _has_other_threads():  # OpenBLAS ends its pool at a fork, and starts it again when needed
            probe = fork_quietly()
            if not probe:
                os._exit(0)
            os.kill(probe, signal.SIGKILL)  # it may wait for a lock of such a thread
            os.waitpid(probe, 0)
        return not _has_other_threads()

    def renew(self) -> None:
        """Give a forked trial new entropy where the imports took some, and the temporary folders that they made."""
        for generator, is_seeded in self._is_seeded.items():
            if not is_seeded:
                generator.seed()
        if self._is_seeded.get(random):  # a fork always seeds it anew
            random.setstate(self._random_state)
        for generator in self._numpy_generators:
            generator.state = type(generator)().state
        torch = sys.modules.get("torch")
        if torch and torch.initial_seed() > MAX_CHOSEN_SEED:
            torch.default_generator.seed()
        for path, mode in self._made_folders:
            with contextlib.suppress(OSError):
                os.mkdir(path, mode)


@contextlib.contextmanager
def _watching(owner: object, name: str, note: Callable[..., None]) -> Iterator[None]:
    """Call `note` after each call of a function. An audit hook could not be removed, and sees few of these."""
    original, is_watching = getattr(owner, name), True

    @functools.wraps(original)
    def call_and_note(*args: Any, **kwargs: Any) -> Any:
        result = original(*args, **kwargs)
        if is_watching:  # a module may have imported the function by its name
            note(*args, **kwargs)
        return result

    setattr(owner, name, call_and_note)
    try:
        yield
    finally:
        is_watching = False
        if getattr(owner, name) is call_and_note:
            setattr(owner, name, original)


def _find_library_caller() -> FrameType | None:
    """Return the frame that has called os or pathlib, unless it is of the standard library."""
    frame: FrameType | None = sys._getframe()
    while frame:
        package = str(frame.f_globals.get("__name__")).partition(".")[0]
        if package not in (__package__, "os", "posixpath", "pathlib", "collections"):
            return None if package in sys.stdlib_module_names else frame
        frame = frame.f_back
    return None


def _find_unseeded_numpy_generators() -> list[Any]:
    """It looks at all objects. isinstance could run their code, and id would call the audit hook for each."""
    if "numpy.random" not in sys.modules:
        return []
    base = sys.modules["numpy.random"].BitGenerator
    generators = [value for value in gc.get_objects() if issubclass(type(value), base) and base in type(value).__bases__]
    seeds = [(value, getattr(value._seed_seq, "entropy", None)) for value in generators]
    return [generator for generator, seed in seeds if isinstance(seed, int) and seed > MAX_CHOSEN_SEED]


def _list_shared_resources() -> set[str]:
    """Return the open files and writable shared memory, which forked processes would have in common."""
    return list_open_files().union(re.findall(r"(?m)^\S+ rw.s .*", Path("/proc/self/maps").read_text(errors="replace")))


def list_open_files() -> set[str]:
    """Return "DESCRIPTOR PATH" for each."""
    found = set()
    for number in os.listdir("/proc/self/fd"):
        with contextlib.suppress(FileNotFoundError):  # that of the listing
            found.add(f"{number} {os.readlink(f'/proc/self/fd/{number}')}")
    return {resource for resource in found if not resource.endswith(_HARMLESS_FILES)}


def _has_other_threads() -> bool:
    for thread in set(os.listdir("/proc/self/task")) - {str(os.getpid())}:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            name, _, fields = Path(f"/proc/self/task/{thread}/stat").read_text(errors="replace").rpartition(")")
            if not name.endswith(_HARMLESS_THREAD) and not int(fields.split()[6]) & _PF_EXITING:
                return True
    return False


def fork_quietly() -> int:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # of threads, which is_safe_to_fork judges
        return os.fork()
