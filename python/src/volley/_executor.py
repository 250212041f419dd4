# SPDX-License-Identifier: Apache-2.0
"""An Executor whose calls run in tasks.

On this machine the tasks of one job connect to a socket of the script, and each runs many calls. Tasks elsewhere
cannot reach the script, so there each call is a job.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import logging
import os
import socket
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import BrokenExecutor, Future
from multiprocessing.connection import Connection as Pipe
from pathlib import Path
from typing import Any, NamedTuple, ParamSpec, TypeVar

import cloudpickle

from ._connection import Connection
from ._edition import edition as check_edition
from ._finding import Finding
from ._job import Job, start
from ._pickling import RemoteError, Uses, dumps, dumps_for_node
from ._progress import print_message
from ._project_paths import call_with_moved_paths
from ._sending import Shipment, scratch_folder, to_job_keys
from ._settings import Deferred, attach_settings, find_process_settings, find_settings, follow_script
from ._snapshots import Absent, Place, reloads, watch_modules
from ._sources import find_sources
from ._streams import Draws, Streams
from ._warnings import Rules, WarningLog
from ._worker import run_chunk, run_remote_call, unpack_outcome

P = ParamSpec("P")
T = TypeVar("T")

# An Executor without calls gives its resources back after this time, or the script's other jobs would wait for ever.
_IDLE_SECONDS = 5
_POLL_SECONDS = 0.05
# How long a process may take for its exit handlers and writer threads, once the Executor has no more calls.
_EXIT_SECONDS = 600
_MAX_RESTARTS = 99
_OUTCOME_FILE = "volley-outcome.pickle"
# These apply to a task, so each call needs its own.
_NEEDS_OF_OWN_JOB = ("on", "image", "python", "timeout", "retries", "retry", "limits", "placement", "checkpoint")


class _Call(NamedTuple):
    future: Future[Any]
    data: bytes
    shipment: Shipment | None


class Executor(concurrent.futures.Executor):
    """Runs up to `max_workers` calls at once, each with the `needs` of `sweep`. A call that kills its process fails alone."""

    def __init__(
        self,
        max_workers: int | None = None,
        *,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
        warnings: Rules | None = None,
        edition: int | None = None,
        **needs: Any,
    ) -> None:
        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        check_edition(edition)
        self._max_workers = max_workers or os.cpu_count() or 1  # Dask reads it
        self._initializer = functools.partial(initializer, *initargs) if initializer else tuple
        watch_modules()
        uses = Uses(self._initializer)
        self._log = WarningLog(warnings)
        with self._log.collect():
            settings = find_settings(uses.modules, uses.variables, uses.modules)
        streams = _find_draws(self._initializer, uses).streams
        self._initializer_data = dumps_for_node(attach_settings(functools.partial(streams.run_initializer, self._initializer), settings))
        self._environment = _read_environment()
        self._changed_variables: set[str] = set()  # also those that were changed back: a process may have started meanwhile
        self._initialized_modules = find_sources(uses.modules)  # calls leave these as the initializer has
        self._compared_modules: set[str] = set()  # their large values are compared only for the first call
        self._needs = {"name": "executor", **needs, "reuse": False}
        target = list(Connection(["describe-target"]))
        self._is_warm = {"remote": False} in target and not any(needs.get(key) for key in _NEEDS_OF_OWN_JOB)
        self._pid = os.getpid()
        self._changed = threading.Condition()  # guards all below
        self._queue: collections.deque[_Call] = collections.deque()
        self._running, self._last_end = 0, 0.0
        self._threads: set[threading.Thread] = set()
        self._jobs: weakref.WeakSet[Job] = weakref.WeakSet()
        self._job_of_call: weakref.WeakKeyDictionary[Future[Any], Job] = weakref.WeakKeyDictionary()
        self._is_shut_down = False
        self._broken: BaseException | None = None
        _executors.add(self)

    @property
    def warnings(self) -> list[Finding]:
        """Those of all its calls so far, the gravest first."""
        return self._log.list_shown()

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if self._pid != os.getpid():
            raise RuntimeError("cannot use the Executor of the parent process after a fork: make a new one")
        future: Future[T] = Future()
        calls = []
        try:
            bound = functools.partial(fn, *args, **kwargs)
            uses = Uses(bound)
            is_compared = uses.modules <= self._compared_modules
            with self._log.collect():
                settings = find_settings(uses.modules, uses.variables, uses.modules, self._initialized_modules, is_compared)
            self._compared_modules |= uses.modules
            settings |= find_process_settings(uses.modules) | self._find_changed_variables()
            draws = _find_draws(bound, uses)
            call = attach_settings(bound, settings, is_temporary=True)
            if draws.streams.seeds:
                call = Deferred(Streams.seed_for, Streams([], [], draws.streams.seeds), call)
            data = dumps(call) if self._is_warm else dumps_for_node(functools.partial(call_with_moved_paths, call, os.getcwdb()))
            calls.append(_Call(future, data, None if self._is_warm else self._survey_call(call)))
            draws.move_on(is_cached=False)
        except Exception as error:
            future.set_exception(error)
        with self._changed:
            if self._broken:
                raise self._to_broken_error()
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._queue += calls
            self._changed.notify()
            if len(self._threads) < (1 if self._is_warm else self._max_workers):
                thread = threading.Thread(target=self._run_jobs, name="volley", daemon=True)
                self._threads.add(thread)
                thread.start()
        return future

    def map(self, fn: Callable[..., T], *iterables: Iterable[Any], chunksize: int = 1, **options: Any) -> Iterator[T]:
        """As in ProcessPoolExecutor, `chunksize` items are one call."""
        if chunksize < 1:
            raise ValueError("chunksize must be >= 1.")
        arguments = zip(*iterables, strict=False)
        chunks = iter(lambda: list(itertools.islice(arguments, chunksize)), [])
        results = super().map(functools.partial(run_chunk, fn), chunks, **options)
        return (chunk.popleft() for chunk in results for _ in range(len(chunk)))  # keeps no result alive

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._changed:
            self._is_shut_down = True
            self._changed.notify_all()
            # As in the standard executors, a call for which a worker is free counts as started.
            threads, waiting = list(self._threads), list(self._queue)[self._max_workers - self._running :]
        for call in waiting if cancel_futures else ():
            call.future.cancel()
        try:
            for thread in threads if wait else ():
                thread.join()
        except KeyboardInterrupt as interrupt:
            self._abort(interrupt)
            raise

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        if isinstance(error, KeyboardInterrupt):
            self._abort(error)
        self.shutdown()

    def _find_changed_variables(self) -> dict[Place, Any]:
        """Return the script's changes to os.environ. Only on this machine: the call of a job is stored, and they may be secret."""
        if not self._is_warm:
            return {}
        self._changed_variables.update(os.fsdecode(name) for name, _ in _read_environment().items() ^ self._environment.items())
        names = self._changed_variables.difference(self._needs.get("env") or ())
        return {("os", "environ", name): os.environ.get(name, Absent) for name in names if not name.startswith("VOLLEY")}

    def _survey_call(self, call: object) -> Shipment:
        """Find the modules and files of a call. It travels as it was pickled at the submit, so any function stands for it."""
        shipment = Shipment(tuple)
        shipment.survey.digest((self._initializer, call))
        return shipment

    def _to_broken_error(self) -> BrokenExecutor:
        error = BrokenExecutor(f"{type(self._broken).__name__}: {self._broken}")
        error.__cause__ = self._broken
        vars(error)["warnings"] = self.warnings
        return error

    def _abort(self, cause: BaseException) -> None:
        """Fail the waiting calls, and stop the running ones."""
        with self._changed:
            self._broken = self._broken or cause
            waiting, self._queue, jobs = self._queue, collections.deque(), list(self._jobs)
            self._changed.notify_all()
        for call in waiting:
            is_wanted = call.future.set_running_or_notify_cancel()
            if is_wanted:
                call.future.set_exception(self._to_broken_error())
        for job in jobs:
            job.interrupt()

    def _track_job(self, job: Job) -> Job:
        with self._changed:
            self._jobs.add(job)
        if self._broken:
            job.interrupt()
        return job

    def _run_jobs(self) -> None:
        while True:
            with self._changed:
                if not self._queue:
                    self._threads.remove(threading.current_thread())
                    return
            try:
                with self._log.collect():
                    if self._is_warm:
                        self._run_warm_job()
                    else:
                        self._run_next_call(self._run_as_job)
            except Exception as error:
                self._abort(error)

    def _run_next_call(self, run: Callable[[_Call], bytes]) -> None:
        with self._changed:
            if not self._queue:
                return
            call = self._queue.popleft()
            self._running += 1
        try:
            is_wanted = call.future.set_running_or_notify_cancel()
            if is_wanted:
                call.future.set_result(unpack_outcome(run(call), "a task of the Executor"))
        except BaseException as error:
            call.future.set_exception(error.with_traceback(None))
        with self._changed:
            self._running, self._last_end = self._running - 1, time.monotonic()

    def _run_as_job(self, call: _Call) -> bytes:
        assert call.shipment
        entry = functools.partial(run_remote_call, initializer=self._initializer_data, call=call.data, output=_OUTCOME_FILE)
        asked = self._needs.get("outputs")
        declines_files = isinstance(asked, Mapping) and asked.get("written") is False
        # A job that names an output delivers no other files unasked.
        outputs = {"files": [_OUTCOME_FILE], "written": not declines_files and not self._needs.get("workdir")}
        try:
            job = self._track_job(call.shipment.start("run-calls", {"outputs": outputs}, self._needs, entry, _Printer()))
            self._job_of_call[call.future] = job
            list(job.watch())
        except Exception as error:  # the other calls would fare no better
            self._abort(error)
            raise self._to_broken_error() from error
        with scratch_folder() as folder:
            return job.wait(check=True).outputs(_OUTCOME_FILE, to=folder)[0].read_bytes()

    def _start_warm_job(self, address: str) -> Job:
        keys = to_job_keys("executor", {"workdir": ".", **self._needs, "retries": _MAX_RESTARTS, "fresh": None, "version": None})
        roots = [str(Path(file).parent.parent) for file in (__file__, cloudpickle.__file__)]
        program = f"import sys; sys.path += {roots!r}; from volley._worker import serve_calls; serve_calls({address!r})"
        keys |= {"command": [sys.executable, "-c", program], "array": self._max_workers}
        return self._track_job(start(keys, operation="run-calls", on_event=_Printer()))

    def _run_warm_job(self) -> None:
        """Give calls to the tasks of one job, until there have been none for a while."""
        retired = threading.Event()
        threads: list[threading.Thread] = []
        with scratch_folder("/tmp") as folder, socket.socket(socket.AF_UNIX) as listener:
            listener.bind(folder + "/calls")  # only this user can enter the folder; $TMPDIR may be too long for a socket
            listener.listen()
            listener.settimeout(_POLL_SECONDS)
            job = self._start_warm_job(listener.getsockname())
            while job._running_follower():
                with self._changed:
                    if not self._queue and not self._running and (self._is_shut_down or time.monotonic() - self._last_end > _IDLE_SECONDS):
                        retired.set()
                        self._changed.notify_all()
                have_exited = retired.is_set() and not any(thread.is_alive() for thread in threads)
                if have_exited and job._last_seen().waiting:  # its other tasks wait behind other jobs
                    job.interrupt()
                with contextlib.suppress(TimeoutError):
                    task = listener.accept()[0]
                    task.settimeout(None)
                    threads.append(threading.Thread(target=self._serve_task, args=(task, job, retired), name="volley", daemon=True))
                    threads[-1].start()
        with self._changed:
            was_retired = retired.is_set()
            retired.set()
            self._changed.notify_all()
        for thread in threads:
            thread.join()
        job.wait(check=not was_retired)

    def _serve_task(self, task: socket.socket, job: Job, retired: threading.Event) -> None:
        followed = None

        def run_call(call: bytes) -> bytes:
            nonlocal followed
            if followed != (sys.path, reloads):
                followed = sys.path.copy(), reloads.copy()
                update = functools.partial(follow_script, [os.path.abspath(entry) for entry in sys.path], reloads, dict(os.environ))
                unpack_outcome(_exchange(pipe, job, dumps(update)), "a reload")
            return _exchange(pipe, job, call)

        with task, Pipe(os.dup(task.fileno())) as pipe:
            try:
                if not retired.is_set():
                    unpack_outcome(run_call(self._initializer_data), "the initializer")
            except BaseException as error:
                if not retired.is_set():  # else the task may have been stopped as needless
                    logging.getLogger("concurrent.futures").critical("Exception in initializer:", exc_info=True)
                    self._abort(error)
            while not pipe.closed:
                with self._changed:
                    self._changed.wait_for(lambda: self._queue or retired.is_set())
                if retired.is_set():
                    break
                self._run_next_call(lambda call: run_call(call.data))
            with contextlib.suppress(OSError):
                task.shutdown(socket.SHUT_WR)  # a forked child may have the socket open too
                task.settimeout(_EXIT_SECONDS)
                task.recv(1)  # returns at the exit, when the files of the process are whole


def _read_environment() -> dict[bytes, bytes]:
    """To decode all variables would take longer than a small call."""
    return dict(vars(os.environ)["_data"])


def _find_draws(call: object, uses: Uses) -> Draws:
    return Draws(call, "".join(uses.lines), uses.generators, uses.modules, uses.variables, guesses=True)


def _exchange(pipe: Pipe, job: Job, call: bytes) -> bytes:
    try:
        pipe.send_bytes(call)
        return pipe.recv_bytes()
    except (EOFError, OSError):
        pipe.close()
        raise RemoteError(f"the process ended during the call: `volley show {job.id}` says why") from None


class _Printer:
    """Prints what the tasks of a job print, and once why it waits."""

    _has_waited = False

    def __call__(self, event: dict[str, Any]) -> None:
        for name, stream in (("taskStdout", sys.stdout), ("taskStderr", sys.stderr)):
            if name in event:
                print(event[name], end="", file=stream, flush=True)
        if event.get("progress", {}).get("waiting") and not event["progress"]["running"] and not self._has_waited:
            self._has_waited = True
            print_message(event["progress"]["waiting"] + "\n")


_executors: weakref.WeakSet[Executor] = weakref.WeakSet()


def _finish_calls() -> None:
    """Wait for all calls, as the standard executors do, unless Ctrl-C has ended the script."""
    for executor in list(_executors):
        executor.__exit__(None, getattr(sys, "last_value", None), None)


os.register_at_fork(after_in_child=_executors.clear)
threading._register_atexit(_finish_calls)  # type: ignore[attr-defined]  # unlike atexit, while threads can still start
