# SPDX-License-Identifier: Apache-2.0
"""Maps of a function."""

from __future__ import annotations

import contextlib
import functools
import os
import queue
from collections.abc import Callable, Generator, Iterable, Iterator
from pathlib import Path
from typing import IO, Any, Literal

from ._errors import VolleyError
from ._job import Job
from ._pickling import Classes, Failure, decode_value, to_pickled_row, to_plain_json
from ._progress import Display, print_message
from ._sending import Shipment, scratch_folder
from ._survey import Survey
from ._worker import is_async, serve_items, serve_items_concurrently, serve_under_limits

_DEFAULT_BATCH, _DEFAULT_IN_FLIGHT = 256, 16
# A process gets its next task when the last call of this one has ended, so a task has several rounds of calls.
_ROUNDS_PER_TASK = 8
_MAX_ITEM_BYTES = 16 << 20
_REDRAW_SECONDS = 0.1
_ADVICE_ON_FILES = 'Name them in outputs to keep them, or set workdir to "." to write here'


class ItemError(VolleyError):
    """Stands for the result of the item at `index`, which has failed with `error`."""

    index: int
    error: BaseException


def map(
    fn: Callable[..., Any],
    items: Iterable[Any],
    *,
    batch: int | None = None,
    ordered: bool = True,
    errors: Literal["raise", "return"] = "raise",
    timeout: float | str | None = None,
    **needs: Any,
) -> Generator[Any, None, None]:
    """Start fn(item) for each item that is not done yet, and yield all results. Closing the iterator ends the job.

    A class with __call__ is made once in each process. `batch` is how many items a process takes at once, which an
    async function has in flight. With errors="return" a failed item yields an ItemError. `timeout` is for one item.
    `needs` are those of `sweep`.
    """
    if errors not in ("raise", "return"):
        raise ValueError(f'errors is {errors!r}: want "raise" or "return"')
    if batch is not None and (not isinstance(batch, int) or batch < 1):
        raise ValueError(f"batch is {batch!r}: want a whole number from 1")
    if hasattr(items, "columns"):
        raise TypeError('a DataFrame iterates over its columns: give a column, or rows as from to_dict("records")')
    results = _run_map(fn, items, batch, ordered, errors == "raise", {**needs, "timeout": timeout})
    next(results)
    return results


def _run_map(
    function: Any, items: Iterable[Any], batch: int | None, ordered: bool, raises: bool, needs: dict[str, Any]
) -> Generator[Any, None, None]:
    """Yield None once the job is submitted, and then the results."""
    shipment = Shipment(function)
    events: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
    with scratch_folder() as folder, open(f"{folder}/items.jsonl", "w", 1 << 20) as table:  # a large one is read in place
        count = _write_items(table, items, shipment.survey)
        if count == 0:
            yield None
            return
        space = {"over": table.name, "serve": True}
        entry = functools.partial(serve_items, batch=batch or _DEFAULT_BATCH)
        if is_async(function):
            entry = functools.partial(serve_items_concurrently, batch=batch or _DEFAULT_IN_FLIGHT)
            space["shard"] = {"rows": entry.keywords["batch"] * _ROUNDS_PER_TASK}
        limits = needs.pop("limits", None)
        if limits:
            entry = functools.partial(serve_under_limits, serve=entry, limits=_to_limits(limits))
        job = shipment.start("run-map", {"map": space}, needs, entry, events.put)
        is_read = False
        try:
            yield None
            is_read = True
            batches = _receive_outcomes(job, events, count, may_retry=bool(needs.get("retries") or needs.get("retry")))
            classes, warns_of_files = shipment.survey.classes, not needs.get("outputs")
            for index, outcome in _sort_outcomes(batches) if ordered else (pair for batch in batches for pair in batch.items()):
                if type(outcome) is dict:
                    if "leftFile" in outcome and warns_of_files:
                        warns_of_files = False
                        print_message(f"{job.name} wrote files such as {outcome['leftFile']}. {_ADVICE_ON_FILES}\n")
                    yield outcome["value"] if "value" in outcome else decode_value("value", outcome, classes)
                elif raises:
                    raise _to_item_error(job, index, outcome, classes).error
                else:
                    yield _to_item_error(job, index, outcome, classes)
            list(job.watch())  # raises what the command has met last
        except GeneratorExit:
            if job._last_seen().ended and job._running_follower():  # it may still run tasks of other jobs
                list(job.watch())
            raise
        finally:
            if not is_read and job._running_follower():
                print_message(f"job {job.id} ({job.name}) ends because nothing reads its results: use list(volley.map(...))\n")
            job.interrupt()


def _to_limits(given: Any) -> list[Any]:
    """Translate the `limits` of a job file. They are sorted, so that two maps cannot wait for each other."""
    from ._limit import limit

    listed = [given] if isinstance(given, str | dict) else given
    entries = [dict(entry) if isinstance(entry, dict) else {"name": entry} for entry in listed]
    if any("name" not in entry or "slotsPerTask" in entry for entry in entries):
        raise ValueError(f"limits is {given!r}: each needs a name, and an item holds one slot")
    return [limit(entry.pop("name"), **entry) for entry in sorted(entries, key=lambda entry: entry["name"])]


def _write_items(table: IO[str], items: Iterable[Any], survey: Survey) -> int:
    """Write a record for each item, and return their number."""
    count, named = 0, survey.texts
    stamp_path = functools.cache(_stamp_path)
    for count, item in enumerate(items, 1):
        texts: list[str] = []
        plain = to_plain_json(item, texts)
        if plain:
            line = f'{{"item":{plain}}}\n'
        else:
            survey.texts = set()
            survey.digest(item)
            texts, line = sorted(survey.texts), to_pickled_row("item", item, survey.classes) + "\n"
        if texts and (paths := survey.find_paths(texts)):
            # One level down, where volley does not take the paths for files that nobody watches.
            line = f'{{"watched":{line[:-1]},"files":"{survey.digest([stamp_path(path) for path in paths]).hex()[:32]}"}}\n'
            named.update(path for path in paths if not os.path.isabs(path))
        if len(line) > _MAX_ITEM_BYTES:
            raise ValueError(f"item {count - 1} has {len(line):,} bytes, and the most is 16 MiB: write a file, and pass its path")
        table.write(line)
    survey.texts = named
    table.flush()
    return count


def _stamp_path(text: str) -> bytes:
    """Return the names, sizes and times of a file, or of the files in a folder."""
    path = Path(text).expanduser()
    files = sorted(path.rglob("*")) if path.is_dir() and path.parent != Path("/") else [path]
    return repr([(str(file), file.stat().st_size, file.stat().st_mtime_ns) for file in files if os.path.isfile(file)]).encode()


def _receive_outcomes(job: Job, events: queue.SimpleQueue[dict[str, Any]], count: int, may_retry: bool) -> Iterator[dict[int, Any]]:
    """Yield the row of each item once, or the text of its error, in batches by index."""
    missing = set(range(count))
    undecided: dict[int, Any] = {}
    display = Display()
    while job._running_follower() or not events.empty():
        with contextlib.closing(display):
            if events.empty():
                display.update(job._last_seen())
            try:
                event = events.get(timeout=_REDRAW_SECONDS)
            except queue.Empty:
                continue
        if "finished" in event:
            break
        flat = event.get("rows") or event.get("failures") or ()
        outcomes = dict(zip(flat[::2], flat[1::2], strict=True))
        if not missing.issuperset(outcomes):  # repeated after an outage
            outcomes = {index: outcomes[index] for index in missing.intersection(outcomes)}
        # The last wait for the job's end: zip() would drop the iterator after them, and so interrupt the job.
        if len(outcomes) == len(missing) or (may_retry and "failures" in event):
            undecided |= outcomes
        else:
            missing.difference_update(outcomes)
            yield outcomes
    with contextlib.closing(display):
        display.update(job._last_seen())
    if job._last_seen().state != "SUCCEEDED" or not missing <= undecided.keys():
        job.wait(check=not missing <= undecided.keys())
    yield {index: undecided[index] for index in sorted(missing)}


def _sort_outcomes(batches: Iterator[dict[int, Any]]) -> Iterator[tuple[int, Any]]:
    early, turn = {}, 0
    for outcomes in batches:
        early.update(outcomes)
        while turn in early:
            yield turn, early.pop(turn)
            turn += 1


def _to_item_error(job: Job, index: int, text: str, classes: Classes) -> ItemError:
    failure = Failure.parse(text)
    error = ItemError(f"item {index}: {failure.summary}")
    error.index = index
    error.error = error.__cause__ = failure.to_exception(f"item {index} of job {job.id}", classes)
    return error
