# SPDX-License-Identifier: Apache-2.0
"""The program of a task that runs a function."""

from __future__ import annotations

import collections
import contextlib
import functools
import inspect
import json
import os
import signal
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path
from types import CoroutineType
from typing import TYPE_CHECKING, Any, NoReturn

from . import _task
from ._errors import VolleyError
from ._failure import Failure
from ._pickling import CallUnpickler, Classes, TaskUnpickler, decode_value, dumps, loads, to_pickled_row, to_plain_json
from ._project_paths import is_exported
from ._task import Channel, Stopped, to_json
from ._tracebacks import format_trace
from ._writers import Writers

if TYPE_CHECKING:
    from ._streams import Streams

# EX_CONFIG. The command that follows the job then terminates it, with the task's last line as the reason.
EXIT_CANNOT_LOAD = 78
# Results wait for those of their batch until a call ends this long after the last answer.
_ANSWER_SECONDS = 0.05
_MAX_ROW_BYTES, _MAX_RESULT_BYTES = 1 << 20, 64 << 10

# Those of this process. The first call must come before the function is loaded.
get_writers = functools.cache(Writers)
# None: the function draws from no generator that all tasks have a copy of.
_streams: Streams | None = None


@contextlib.contextmanager
def _exit_unless_loaded() -> Iterator[None]:
    try:
        yield
    except Exception as error:
        failure = Failure.capture(error)
        print(f"{failure.trace}\nnode {os.environ['VOLLEY_NODE']} cannot load the function: {failure.summary}", file=sys.stderr)
        sys.exit(EXIT_CANNOT_LOAD)


def main(path: str) -> None:
    global _streams
    preload_list, is_forked = Path(path).with_name("preload"), False
    if preload_list.exists():
        from ._standby import exit_quickly, preload_and_fork

        is_forked = preload_and_fork(preload_list)
    writers = get_writers()
    with _exit_unless_loaded():
        entry, function, classes, workdir, _streams, writers.has_exit_handlers = TaskUnpickler(Path(path).read_bytes()).load()
        os.chdir(workdir if workdir and not is_exported() else ".")
        if _streams:
            _streams.seed_globals()
        if is_callable_class(function):
            function = function()
        if _streams:
            _streams.attach(function)
    try:
        entry(function, classes)
        writers.await_daemons()
    except Exception as error:
        sys.exit(format_trace(error))  # the interpreter's own would lack the source lines
    if is_forked:
        exit_quickly()


def load_in_child(main_globals: dict[str, Any]) -> None:
    """Give a process that multiprocessing has spawned the script's functions and classes."""
    TaskUnpickler(Path(main_globals["__file__"]).with_name("function.pickle").read_bytes(), main_globals).load()


def draw_apart(function: object) -> None:
    if _streams:
        _streams.draw_apart(function)


def _begin_item(record: object) -> None:
    if _streams:
        _streams.begin(json.dumps(record, sort_keys=True).encode())


def unwrap_partial(function: Any) -> Any:
    return unwrap_partial(function.func) if isinstance(function, functools.partial) else function


def is_callable_class(function: object) -> bool:
    """It may be a partial of one."""
    kind = unwrap_partial(function)
    return isinstance(kind, type) and any("__call__" in vars(base) for base in kind.__mro__)


def is_async(function: Any) -> bool:
    function = unwrap_partial(function)
    return inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(function.__call__)


def _await_result(value: Any) -> Any:
    if type(value) is not CoroutineType:
        return value
    import asyncio

    return asyncio.run(value)


def _raise_stopped(number: int, frame: object) -> NoReturn:
    raise Stopped(128 + number)


def run_point(function: Any, classes: Classes, *, may_stop: bool, originals: dict[tuple[str, str], object]) -> None:
    """Run one point of a sweep. `originals` has the values that JSON changes, by their parameter and JSON."""
    if may_stop:
        signal.signal(signal.SIGTERM, _raise_stopped)
    point = json.loads(os.environ.get("VOLLEY_PARAMS", "{}"))
    arguments = {name: originals.get((name, json.dumps(plain, sort_keys=True)), plain) for name, plain in point.items()}
    _begin_item(point)
    value = _await_result(function(**arguments))
    if value is not None:
        text = to_json(dict(value) if isinstance(value, Mapping) else {os.environ["RESULT_COLUMN"]: value})
        if len(text) > _MAX_RESULT_BYTES:
            raise ValueError(f"the result has {len(text):,} bytes, and the most is 64 KiB: write a file, and name it in outputs=")
        Path(os.environ["VOLLEY_RESULTS_JSON"]).write_text(text)


def _encode_row(value: object, classes: Classes) -> str:
    plain = to_plain_json(value, [])
    row = f'{{"value":{plain}}}' if plain else to_pickled_row("value", value, classes)
    if len(row) > _MAX_ROW_BYTES:
        advice = "use volley.map_batches, which has no such limit, or write a file with workdir='.', and return its path"
        raise ValueError(f"the result has {len(row):,} bytes, and the most is 1 MiB: {advice}")
    return row


def _log_failure(error: Exception, classes: Classes) -> str:
    """Print the whole traceback, and return the error of the record."""
    failure = Failure.capture(error, classes)
    print(failure.trace, file=sys.stderr)
    return failure.to_text()


def serve_items(function: Any, classes: Classes, *, batch: int) -> None:
    """Run the items of a map, one after the other."""
    channel = Channel()
    writers = get_writers()
    if _task.sends_requests_through_worker():
        batch = 1  # so the worker knows for which item each request is
    channel.send(to_json({"next": batch}))
    while "records" in (reply := channel.receive()):
        answers: list[str] = []
        size, due = 0, time.monotonic() + _ANSWER_SECONDS
        for number, record in enumerate(reply["records"], reply["first"]):
            if answers and (size > _MAX_ROW_BYTES or time.monotonic() > due):
                writers.settle(channel.send)
                channel.send(f'{{"done":[{",".join(answers)}]}}')
                answers, size, due = [], 0, time.monotonic() + _ANSWER_SECONDS
            if _streams:
                _begin_item(record)
            try:
                value = function(record["item"] if "item" in record else decode_value("item", record, classes))
                answer = f"[{number},{_encode_row(_await_result(value) if type(value) is CoroutineType else value, classes)}]"
            except Exception as error:
                answer = to_json([number, None, _log_failure(error, classes)])
            answers.append(answer)
            size += len(answer)
        writers.settle(channel.send)
        channel.send(f'{{"done":[{",".join(answers)}],"next":{batch}}}')
    if "error" in reply:
        raise VolleyError(reply["error"])


def serve_items_concurrently(function: Any, classes: Classes, *, batch: int) -> None:
    """Run the items of a map, with `batch` calls of an async function in flight."""
    import asyncio

    from ._items import items

    async def serve() -> None:
        async for one in items():
            _begin_item(one[0])
            try:
                row = json.loads(_encode_row(await function(decode_value("item", one[0], classes)), classes))
            except Exception as error:
                row = VolleyError(_log_failure(error, classes))
            assert one._channel
            get_writers().settle(one._channel.send)
            one.done([row])

    async def serve_all() -> None:
        await asyncio.gather(*(serve() for _ in range(batch)))

    asyncio.run(serve_all())


def serve_under_limits(function: Any, classes: Classes, *, serve: Any, limits: list[Any]) -> None:
    """Have `serve` run each item with a permit of each limit."""

    def call_with_permits(item: object) -> object:
        with contextlib.ExitStack() as permits:
            for limit in limits:
                permits.enter_context(limit)
            return _await_result(function(item))

    async def await_with_permits(item: object) -> object:
        async with contextlib.AsyncExitStack() as permits:
            for limit in limits:
                await permits.enter_async_context(limit)
            return await function(item)

    serve(await_with_permits if is_async(function) else call_with_permits, classes)


def run_call(call: bytes, *, is_initializer: bool = False) -> bytes:
    """Run a pickled call of an Executor, and return the pickle of its result or Failure."""
    try:
        value = _await_result(CallUnpickler(call).load()())
        get_writers().flush()
        if is_initializer:
            CallUnpickler.initialized.update(CallUnpickler.script_globals)
        return dumps(None if is_initializer else value)
    except BaseException as error:
        return dumps(Failure.capture(error))


def run_chunk(function: Any, chunk: list[tuple[Any, ...]]) -> collections.deque[Any]:
    return collections.deque(_await_result(function(*arguments)) for arguments in chunk)


def unpack_outcome(data: bytes, place: str) -> Any:
    outcome = loads(data)
    if isinstance(outcome, Failure):
        raise outcome.to_exception(place)
    return outcome


def serve_calls(address: str) -> None:
    """Run the calls of an Executor on this machine. The first sets sys.path, and the second is its initializer."""
    from multiprocessing.connection import Client

    with _exit_unless_loaded():
        script = Client(address)
    os.dup(script.fileno())  # the script waits until the exit closes it
    writers = get_writers()
    with contextlib.suppress(EOFError, ConnectionError):
        script.send_bytes(run_call(script.recv_bytes()))
        script.send_bytes(run_call(script.recv_bytes(), is_initializer=True))
        while True:
            script.send_bytes(run_call(script.recv_bytes()))
    writers.await_daemons()


def run_remote_call(function: object, classes: Classes, *, initializer: bytes, call: bytes, output: str) -> None:
    """Run one call of an Executor, and leave its outcome in a file."""
    path = Path(os.environ["VOLLEY_WORKDIR"], output)
    with _exit_unless_loaded():
        unpack_outcome(run_call(initializer, is_initializer=True), "the initializer")
    path.write_bytes(run_call(call))


def run_trial(function: Any, params: dict[str, Any], number: int, address: str | None) -> tuple[Any, list[dict[str, Any]]]:
    """Return the result of a trial of `optimize`, and what it has reported.

    Each report waits for the verdict of the script at `address`. Without one, it is a metric of the task.
    """
    from multiprocessing.connection import Client

    reports = []
    counts: collections.Counter[frozenset[str]] = collections.Counter()

    def send_report(report: dict[str, Any]) -> None:
        reports.append(report)
        names = frozenset(report["metrics"])
        counts[names] += 1
        report.setdefault("step", counts[names])
        if address is None:
            _task.send_to_worker("metrics", report)
            return
        with Client(address) as script:
            script.send((number, report))
            is_pruned = script.recv()
        if is_pruned:
            raise Stopped("pruned")

    if address is None:
        signal.signal(signal.SIGTERM, _raise_stopped)
    _task.send_trial_report = send_report
    return _await_result(function(**params)), reports
