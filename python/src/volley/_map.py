# SPDX-License-Identifier: Apache-2.0
"""Maps of a function."""

from __future__ import annotations

import collections
import contextlib
import functools
import json
import queue
import sys
from collections.abc import Callable, Generator, Iterable, Iterator
from typing import Any, Literal

from ._errors import VolleyError
from ._failure import Failure
from ._file_columns import FileColumns
from ._foreign_arguments import refuse_foreign_arguments
from ._item_table import ItemTable
from ._job import Job
from ._map_mistakes import refuse_table, warn_of_mistakes
from ._map_results import MapResults
from ._pickling import Classes, decode_value
from ._plan import Plan, returns_plan_for_dry_run, to_reuse_flags
from ._progress import Display, print_message
from ._sending import Shipment, name_function, scratch_folder
from ._tracebacks import drop_own_frames
from ._unawaited import finish_at_exit, leave_to_script
from ._warnings import Rules, collects_warnings, current_log
from ._worker import is_async, serve_items, serve_items_concurrently, serve_under_limits

_DEFAULT_BATCH, _DEFAULT_IN_FLIGHT = 256, 16
# A task has several rounds of calls, so that few tasks are open at once.
_ROUNDS_PER_TASK = 8
_REDRAW_SECONDS = 0.1


class ItemError(VolleyError):
    """Stands for the result of the item at `index`, which has failed with `error`."""

    index: int
    error: BaseException


@returns_plan_for_dry_run
@collects_warnings
def map(
    fn: Callable[..., Any],
    items: Iterable[Any],
    *,
    batch: int | None = None,
    files: FileColumns | bool | None = None,
    ordered: bool = True,
    errors: Literal["raise", "return"] = "raise",
    timeout: float | str | None = None,
    dry_run: bool = False,
    keep_done: bool = False,
    accept: bool = False,
    warnings: Rules | None = None,
    edition: int | None = None,
    **needs: Any,
) -> MapResults | Plan:
    """Start fn(item) for each item that is not done yet, and yield all results. Closing the iterator ends the job.

    A class with __call__, or a partial of one, is made once in each process. `batch` is how many items a process takes
    at once, which an async function has in flight. With errors="return" a failed item yields an ItemError. `timeout` is for one item.
    `files` names the fields of the items that are paths or URLs, or is True if the items are: fn gets a path that it can open.
    `dry_run`, `keep_done`, `accept`, `warnings` and `needs` are those of `sweep`.
    """
    if errors not in ("raise", "return"):
        raise ValueError(f'errors is {errors!r}: want "raise" or "return"')
    if batch is not None and (not isinstance(batch, int) or batch < 1):
        raise ValueError(f"batch is {batch!r}: want a whole number from 1")
    refuse_table(items)
    refuse_foreign_arguments(needs, "map")
    warn_of_mistakes(fn, items, batch)
    shipment = Shipment(fn)
    shipment.flags += to_reuse_flags(keep_done, accept, needs)
    needs["timeout"] = timeout
    if dry_run:
        return _preview_map(shipment, items, batch, files, needs)
    results = _run_map(shipment, items, batch, files, ordered, errors == "raise", needs)
    job = next(results)
    if job:
        finish_at_exit(job, functools.partial(collections.deque, results, 0))
    return MapResults(results, job, current_log())


def _preview_map(
    shipment: Shipment, items: Iterable[Any], batch: int | None, files: FileColumns | bool | None, needs: dict[str, Any]
) -> Plan:
    with scratch_folder() as folder:
        table = ItemTable(folder, items, shipment.survey, files, draws=shipment.draws.exist)
        if table.count:
            if files is None:
                _warn_of_urls(shipment, table, needs)
            space, entry = _prepare_map(shipment, table, batch, needs)
            return shipment.preview("run-map", {"map": space}, needs, entry)
    plan = Plan(needs.get("name") or name_function(shipment.function), text="no records\n", warnings=current_log().list_shown())
    print_message(f"{plan}\n")
    return plan


def _prepare_map(shipment: Shipment, table: ItemTable, batch: int | None, needs: dict[str, Any]) -> tuple[dict[str, Any], object]:
    """Return the job's key `map`, and the entry of its tasks. That takes over the limits of `needs`."""
    shipment.flags += table.declare_files(in_place=bool(needs.get("workdir")) and not needs.get("image"), on=needs.get("on"))
    space: dict[str, Any] = {"over": table.path, "serve": True, "files": table.file_columns}
    entry = functools.partial(serve_items, batch=batch or _DEFAULT_BATCH)
    limits = needs.pop("limits", None)
    fills_limit = _fills_limit(needs, has_limit=bool(limits or needs.get("proxy")) or _has_base_url(needs))
    if is_async(shipment.function):
        entry = functools.partial(serve_items_concurrently, batch=batch or _DEFAULT_IN_FLIGHT)
        if not fills_limit:  # many processes need short tasks
            space["shard"] = {"rows": entry.keywords["batch"] * _ROUNDS_PER_TASK}
    if limits:
        entry = functools.partial(serve_under_limits, serve=entry, limits=_to_limits(limits))
    if limits and fills_limit:  # as the loader would choose, if the job named these limits
        needs["cpu"] = "auto"
    return space, entry


def _has_base_url(needs: dict[str, Any]) -> bool:
    return any(name == "VOLLEY_CRAWL" or name.startswith("VOLLEY_UPSTREAM_") for name in needs.get("env") or ())


def _fills_limit(needs: dict[str, Any], *, has_limit: bool) -> bool:
    """Return whether Volley chooses how many processes run, as with `resources.cpu: auto`."""
    resources = {**needs.get("resources", {}), **{key: needs[key] for key in ("cpu", "gpu") if needs.get(key) is not None}}
    if resources.keys() & {"cpu", "gpu", "exclusive"}:
        return resources.get("cpu") == "auto"
    return has_limit


def _run_map(
    shipment: Shipment,
    items: Iterable[Any],
    batch: int | None,
    files: FileColumns | bool | None,
    ordered: bool,
    raises: bool,
    needs: dict[str, Any],
) -> Generator[Any, None, None]:
    """Yield the job once it is submitted, or None if there are no items, and then the results."""
    events: queue.SimpleQueue[dict[str, Any]] = queue.SimpleQueue()
    with scratch_folder() as folder:  # a large table is read in place
        table = ItemTable(folder, items, shipment.survey, files, draws=shipment.draws.exist)
        if table.count == 0:
            if needs.get("results"):
                text = "there are no items, so no table is written: results.to keeps what an earlier run has left"
                current_log().warn("no-items", "items", text, stacklevel=3)
            yield None
            return
        if files is None:
            _warn_of_urls(shipment, table, needs)
        space, entry = _prepare_map(shipment, table, batch, needs)
        job = shipment.start("run-map", {"map": space}, needs, entry, events.put)
        try:
            yield job
            leave_to_script(job)
            batches = _receive_outcomes(job, events, table.count, may_retry=bool(needs.get("retries") or needs.get("retry")))
            classes = shipment.survey.classes
            for index, outcome in _sort_outcomes(batches) if ordered else (pair for batch in batches for pair in batch.items()):
                if type(outcome) is dict:
                    yield outcome["value"] if "value" in outcome else decode_value("value", outcome, classes)
                elif raises:
                    raise _with_warnings(_to_item_error(job, index, outcome, classes).error, job)
                else:
                    yield _to_item_error(job, index, outcome, classes)
            list(job.watch())  # raises what the command has met last
        except Exception as error:
            drop_own_frames(error)
            raise
        except GeneratorExit:
            if not sys.is_finalizing() and job._last_seen().ended and job._running_follower():  # it may still run tasks of other jobs
                list(job.watch())
            raise
        finally:
            job.interrupt()


def _warn_of_urls(shipment: Shipment, table: ItemTable, needs: dict[str, Any]) -> None:
    """An item may as well name what the function writes, or what only the nodes can read. So volley does not look unasked."""
    scheme = table.url.partition(":")[0]
    field = table.url_field
    text = f"{needs.get('name') or name_function(shipment.function)} has items with {scheme}:// URLs, whose content is not watched"
    remedy = None
    if field:
        argument = field if field is True else json.dumps(field)
        remedy = f"With files={argument}, the function gets a path to open, and a changed object runs alone; files=[] ends this warning"
    has_version = isinstance(needs.get("reuse"), dict) and "version" in needs["reuse"]
    names_object = bool(field) and "." in table.url.rpartition("/")[2]
    if names_object or (scheme and not has_version):
        current_log().leave_to_command("item-urls-not-watched", scheme, text, remedy=remedy, only_if_reused=not names_object)


def _to_limits(given: Any) -> list[Any]:
    """Translate the `limits` of a job file. They are sorted, so that two maps cannot wait for each other."""
    from ._limit import join_limits, limit

    listed = [given] if isinstance(given, str | dict) else given
    entries = [dict(entry) if isinstance(entry, dict) else {"name": entry} for entry in listed]
    if any("name" not in entry or "slotsPerTask" in entry for entry in entries):
        raise ValueError(f"limits is {given!r}: each needs a name, and an item holds one slot")
    return join_limits([limit(entry.pop("name"), **entry) for entry in sorted(entries, key=lambda entry: entry["name"])])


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
    job._raise_own_failure()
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


def _with_warnings(error: BaseException, job: Job) -> BaseException:
    """Add `warnings` to the function's own exception, unless its class has a use for that name."""
    if isinstance(error, VolleyError) or not hasattr(error, "warnings"):
        vars(error)["warnings"] = job._log.list_shown()
    return error


def _to_item_error(job: Job, index: int, text: str, classes: Classes) -> ItemError:
    failure = Failure.parse(text)
    error = ItemError(f"item {index}: {failure.summary}" + (f" ({failure.note})" if failure.note else ""))
    error.index = index
    error.warnings = job._log.list_shown()
    error.error = error.__cause__ = failure.to_exception(f"item {index} of job {job.id}", classes)
    return error
