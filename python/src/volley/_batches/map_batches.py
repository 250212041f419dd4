# SPDX-License-Identifier: Apache-2.0
"""Maps of a function over batches, whose tasks write the table."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import json
import os
import re
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal

from .._connection import StrPath, call
from .._errors import VolleyError
from .._failure import Failure
from .._file_columns import FileColumns
from .._foreign_arguments import refuse_foreign_arguments
from .._job import Job
from .._map import _to_limits
from .._pickling import Classes
from .._plan import Plan, returns_plan_for_dry_run, to_reuse_flags
from .._progress import Display
from .._sending import Shipment, name_function, scratch_folder
from .._tracebacks import hide_quoted_cause
from .._warnings import Rules, collects_warnings, current_log
from .._worker import is_callable_class, unwrap_partial
from .file_patterns import list_folders, parse_patterns
from .function import BatchLoader, BatchOptions
from .libraries import LIBRARIES, require_libraries
from .serve import serve_batches
from .source import to_map_keys

# How much of the failed records an error shows.
_NAMED_RECORDS, _NAMED_FIELDS, _MAX_FIELD_LENGTH = 5, 3, 120
# A function counts as broken if no record is done this long after so many have failed. The first parts close much sooner.
_BROKEN_SECONDS, _BROKEN_RECORDS = 15, 1000
# The share of batches with a bad record from which their repeated preparing is worth advice.
_REPEATED_SHARE = 0.25
_DAMAGED_FILE = "damaged-file"
_LATE_COLUMN = "late-column"
# That of a source which is refused before its job.
_REFUSED_STATUS = 1


@returns_plan_for_dry_run
@collects_warnings
def map_batches(
    fn: Callable[..., Any],
    source: Any,
    *,
    to: StrPath,
    to_files: Mapping[str, StrPath] | None = None,
    add: bool = False,
    head: int | None = None,
    compact: bool | None = None,
    batch: int = 256,
    prepare: Callable[..., Any] | None = None,
    prepare_each: Callable[[dict[str, Any]], Any] | None = None,
    format: Literal["numpy", "arrow", "pandas"] = "numpy",
    columns: Sequence[str] | None = None,
    keep: Sequence[str] | None = None,
    files: FileColumns | None = None,
    index_column: str | None = None,
    key: str | Sequence[str] | None = None,
    init: tuple[Any, ...] | Mapping[str, Any] | None = None,
    explode: bool | Sequence[str] = False,
    threads: int | None = None,
    in_flight: int | None = None,
    errors: Literal["raise", "skip"] = "raise",
    timeout: float | str | None = None,
    dry_run: bool = False,
    keep_done: bool = False,
    accept: bool = False,
    warnings: Rules | None = None,
    edition: int | None = None,
    **needs: Any,
) -> Job | Plan:
    """Call fn(batch) for the records of `source` that are not done yet, and return when the Parquet table at `to` is complete.

    The table then has the rows of these records alone. With add=True it also keeps those of all other records.
    `head` tries only so many of the first records, and keeps the rows of the others too.
    Its small parts are merged at the end, unless the call has compact=False.
    `fn` gets the `columns` of up to `batch` records, and returns new columns, which are written beside those of `keep`.
    `files` names columns of paths or URLs, whose files belong to their records. For "image", the batch has "image_bytes" too.
    A class is made once in each process, with the arguments `init`. `prepare` turns a batch into what `fn` gets, ahead of
    it, in up to `threads` threads. An async function has `in_flight` batches at once. `explode` names returned columns
    that have a list for each record, whose entries become rows. If records have failed, JobFailed is raised once the others
    are done; errors="skip" only warns. `timeout` is for one batch.
    `dry_run`, `keep_done`, `accept`, `warnings` and `needs` are those of `sweep`.

    `prepare_each` is a `prepare` for one record, which it gets as a dict. `fn` gets its results stacked.
    `index_column` names a new, kept column with the position of each record. `key` names the columns by which a record
    replaces the rows of an earlier one, in a run that adds to the table.
    `to_files` stores columns of bytes as files, as with {"small": "thumbs/{stem}.jpg"}, and the table has their paths.
    """
    limits = tuple(_to_limits(needs.pop("limits", None) or []))
    exploded = explode if isinstance(explode, bool) else _to_names("explode", explode) or False
    kept = _add_index_column(_to_names("keep", keep), index_column)
    options = BatchOptions(batch, format, _to_names("columns", columns), kept, exploded, threads, in_flight, limits)
    options = options._replace(to_files=parse_patterns(to_files))
    _check_options(options, errors)
    _check_prepare_each(prepare_each, prepare, format)
    refuse_foreign_arguments(needs, "map_batches")
    if not isinstance(add, bool):
        raise TypeError(f"add is {add!r}: want True or False; key= names the columns that tell which record is which")
    if head is not None and (type(head) is not int or head < 1):
        raise ValueError(f"head is {head!r}: want a whole number from 1")
    if not isinstance(compact, bool | None):
        raise TypeError(f"compact is {compact!r}: want True or False")
    if "results" in needs:
        raise TypeError("results= is not an option here: to= names the table")
    if not needs.get("image") and not needs.get("python"):
        require_libraries("map_batches")
    table = _locate_table(to)
    loader = _to_loader(fn, prepare, init, prepare_each)
    shipment = Shipment(loader, guesses_draws=False)
    shipment.flags += to_reuse_flags(keep_done, accept, needs)
    shipment.code_arguments = dict(zip(("fn", "prepare", "prepare_each"), loader._functions, strict=False))
    shipment.flags.append(f"--kept-columns={json.dumps(kept)}")
    shipment.options = _list_row_options(needs.get("reuse"), options)
    shipment.survey.modules.update(LIBRARIES, ["pandas"] if format == "pandas" else [])
    with scratch_folder() as folder, current_log().prefer_own("records-skipped"):
        read = None if options.columns is None else list(dict.fromkeys(options.columns + (options.keep or [])))
        read = _add_index_column(read, index_column)
        space = to_map_keys(source, read, folder, files, key=_to_key(key), keep=options.keep, index_column=index_column)
        space |= {} if head is None else {"head": head}
        space |= {"serve": True, "batch": batch} | ({"onError": "skip"} if errors == "skip" else {})
        needs = {"name": _name_job(table), **needs, "timeout": timeout, "reuse": _to_reuse(needs.get("reuse"), shipment.options)}
        own = {"map": space, "results": {"to": table, "writer": "tasks"} | ({"add": True} if add else {})}
        own["results"] |= list_folders(options.to_files)
        own["results"] |= {} if compact is None else {"compact": compact}
        entry = functools.partial(serve_batches, options=options)
        if dry_run:
            return shipment.preview("run-batches", own, needs, entry)
        start = functools.partial(shipment.start, "run-batches", own, needs, entry, on_event=lambda _: None)
        job = _await_job(start(), errors)
        if needs["reuse"] is not False and _may_have_lacked_columns(job):
            job = _await_job(start(), errors)
        _report_failures(job, shipment.survey.classes, 0 if prepare is None else batch)  # the source may be in the folder
    return job


def _to_names(option: str, given: Any) -> list[str] | None:
    if given is None:
        return None
    names = [given] if isinstance(given, str) or not hasattr(given, "__iter__") else list(given)
    if not all(isinstance(name, str) for name in names):
        raise TypeError(f"{option} is {given!r}: want a list with names of columns")
    return sorted(names) if isinstance(given, set | frozenset) else list(dict.fromkeys(names))


def _to_key(given: Any) -> list[str] | None:
    names = _to_names("key", given)
    if names == []:
        raise ValueError("key is empty: name at least one column, or leave it out")
    return names


def _add_index_column(names: list[str] | None, index_column: object) -> list[str] | None:
    """Without names, all columns are read or kept, and so is that."""
    if index_column is None:
        return names
    if not isinstance(index_column, str) or not index_column:
        raise TypeError(f'index_column is {index_column!r}: want the name of a new column, such as "row"')
    return None if names is None else list(dict.fromkeys([*names, index_column]))


def _check_options(options: BatchOptions, errors: str) -> None:
    if errors not in ("raise", "skip"):
        raise ValueError(f'errors is {errors!r}: want "raise" or "skip"')
    if options.format not in ("numpy", "arrow", "pandas"):
        raise ValueError(f'format is {options.format!r}: want "numpy", "arrow" or "pandas"')
    if options.columns == []:
        raise ValueError("columns is empty: name at least one, or leave it out to read all")
    for name in ("batch", "threads", "in_flight"):
        value = getattr(options, name)
        if (value is not None or name == "batch") and (type(value) is not int or value < 1):
            raise ValueError(f"{name} is {value!r}: want a whole number from 1")


def _check_prepare_each(prepare_each: object, prepare: object, format: str) -> None:
    if prepare_each is None:
        return
    if not callable(prepare_each):
        raise TypeError(f"prepare_each is a {type(prepare_each).__name__}: want a function or a class")
    if prepare is not None:
        raise TypeError("give prepare= for a batch or prepare_each= for a record, but not both")
    if format != "numpy":
        raise TypeError(f"format is {format!r}, but prepare_each gets each record as a dict: leave format out")


def _to_loader(function: Any, prepare: Any, init: object, prepare_each: Any = None) -> BatchLoader:
    """Return one callable with all the user's code, so that all of it is sent and counts for reuse."""
    for name, given in {"fn": function, "prepare": function if prepare is None else prepare}.items():
        if not callable(given):
            raise TypeError(f"{name} is a {type(given).__name__}: want a function or a class")
    name, is_class = name_function(function), isinstance(unwrap_partial(function), type)
    if is_class and not is_callable_class(function):
        raise TypeError(f"the class {name} needs a method __call__(self, batch)")
    if init is not None:
        if not is_class:
            raise TypeError(f"init= is for a class, and {name} is none: use functools.partial for more arguments")
        if not isinstance(init, tuple | list | Mapping):
            raise TypeError(f"init is a {type(init).__name__}: want a tuple of arguments, or a dict of keyword arguments")
        function = functools.partial(function, **init) if isinstance(init, Mapping) else functools.partial(function, *init)
    if prepare_each is None:  # a further None would change the identity of existing maps
        return BatchLoader(name, function, prepare)
    return BatchLoader(name, function, prepare, prepare_each)


def _locate_table(to: StrPath) -> str:
    """Return one spelling for each table. In the project it is relative, so that the project can move."""
    path = os.fspath(to)
    if not path:
        raise ValueError("to is empty: want a folder, or a prefix such as s3://bucket/labels")
    if "://" in path:
        return path.rstrip("/")
    relative = os.path.relpath(os.path.expanduser(path))
    return os.path.abspath(relative) if relative.startswith("..") else relative


def _name_job(table: str) -> str:
    """Results are reused among jobs of one name, and a table belongs to one name. So each table has its own."""
    words = re.sub(r"[^A-Za-z0-9_]+", "-", table)[-40:].strip("-")
    return f"batches-{words}" if words == table else f"batches-{words}-{hashlib.sha256(os.fsencode(table)).hexdigest()[:6]}"


def _list_row_options(reuse: Any, options: BatchOptions) -> dict[str, object]:
    """Return the arguments that change the rows, by their names. Their order counts for reuse."""
    version = reuse.get("version") if isinstance(reuse, Mapping) else None
    named = {name: getattr(options, name) for name in ("format", "columns", "keep", "explode")}
    if options.to_files:  # an empty one would change the identity of existing maps
        named["to_files"] = [(column, folder, [tuple(piece) for piece in pieces]) for column, folder, pieces in options.to_files]
    return {'reuse["version"]': version} | named


def _to_reuse(given: Any, row_options: dict[str, object]) -> Any:
    """Add the options that change the rows. With the function, the name of a column could be taken for a path to watch."""
    if given is False:
        return False
    reuse = dict(given) if isinstance(given, Mapping) else {}
    return reuse | {"version": repr(list(row_options.values()))}


def _await_job(job: Job, errors: str) -> Job:
    try:
        _follow_job(job, ends_if_broken=errors == "raise")
        _raise_for_damaged_files(job)
        job._raise_own_failure()
    finally:
        job.interrupt()
    return job


def _may_have_lacked_columns(job: Job) -> bool:
    """Whether records have failed in a job whose tasks found further columns in their shards. The table now knows those."""
    if not job.progress.failed:
        return False
    if job._log.ignores(_LATE_COLUMN):  # then the job does not tell
        return _could_find_columns(job)
    return any(finding.kind == _LATE_COLUMN for finding in job.warnings)


def _could_find_columns(job: Job) -> bool:
    """Whether the job has left tar files to its tasks, and takes all their members."""
    space = json.loads(call("show", job.id, "--output=json", cwd=job._cwd))["spec"]["space"]["map"]
    takes_all_members = space["format"] == "WEBDATASET" and not space.get("columns")
    return takes_all_members and int((space["data"].get("units") or {}).get("unread", 0)) > 0


def _follow_job(job: Job, ends_if_broken: bool) -> None:
    """Show the progress until the job has ended, or its function has turned out to be broken."""
    hopeful_at = time.monotonic()
    with contextlib.closing(Display()) as display:
        for now in job.watch():
            display.update(now)
            if now.done or now.failed < _BROKEN_RECORDS:
                hopeful_at = time.monotonic()
            elif ends_if_broken and time.monotonic() > hopeful_at + _BROKEN_SECONDS:
                return


def _raise_for_damaged_files(job: Job) -> None:
    """Raise as if the source had been refused before its job. The command has made this warning an error if it is one."""
    if any(finding.kind == _DAMAGED_FILE for finding in job._log.list_errors()):
        texts = [finding.text for finding in job.warnings if finding.kind == _DAMAGED_FILE]
        has_own_rule = job._log.rules.keys() & {"all", _DAMAGED_FILE}
        remedy = f'errors="skip" with warnings={{"{_DAMAGED_FILE}": "warn"}}' if has_own_rule else 'errors="skip"'
        error = VolleyError("\n".join([*texts, f"the other records are done; mend or remove such files, or let {remedy} leave them out"]))
        error.status = _REFUSED_STATUS
        raise error


def _report_failures(job: Job, classes: Classes, prepared_at_once: int) -> None:
    """Raise if the job has failed, and warn of records that were skipped."""
    progress = job.progress
    listed = call("results", job.id, "--failed", f"--limit={_NAMED_RECORDS}", "--output=jsonl", cwd=job._cwd) if progress.failed else b""
    records = [record for record in map(json.loads, listed.splitlines()) if record.get("error")]
    if not records:
        job.wait(check=True)
        return
    lines = [f"{progress.failed:,} of {progress.total:,} records of job {job.id} ({job.name}) have failed, and {progress.done:,} are done"]
    lines.append(f"`volley results {job.id} --failed` lists them, and the next run tries them again")
    if progress.done and progress.failed * prepared_at_once > progress.total * _REPEATED_SHARE:
        lines.append("a bad record makes prepare= repeat its work for the whole batch; prepare_each= takes one record, and saves that")
    if progress.state == "SUCCEEDED":
        # Filters of warnings match the beginning, so the counts stay there.
        job._log.warn("records-skipped", "", "\n".join([lines[0], *_tell_errors(records), *lines[1:]]), remedy="", stacklevel=3)
        return
    error = job._make_error("\n".join([*_tell_errors(records), *lines]))
    hide_quoted_cause(error)
    raise error from Failure.parse(records[0]["error"]).to_exception(f"{_name_record(records[0])} of job {job.id}", classes)


def _tell_errors(records: list[dict[str, Any]]) -> list[str]:
    """Return a line for each different error, with the records that have it."""
    names: dict[str, list[str]] = {}
    for record in records:
        names.setdefault(Failure.parse(record["error"]).summary, []).append(_name_record(record))
    return [f"{error}, in {', '.join(alike)}" for error, alike in names.items()]


def _name_record(record: dict[str, Any]) -> str:
    keys = [name for name in record if name in ("__key__", "file", "id")]
    names = keys or [name for name in record if name not in ("index", "state", "error")]
    fields = [f"{name}={record[name]!r}" for name in names if isinstance(record[name], str | int)]
    shown = ", ".join([field for field in fields if len(field) <= _MAX_FIELD_LENGTH][:_NAMED_FIELDS])
    return f"record {record['index']} ({shown})" if shown else f"record {record['index']}"
