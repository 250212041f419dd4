# SPDX-License-Identifier: Apache-2.0
"""Sweeps of a function."""

from __future__ import annotations

import contextlib
import functools
import inspect
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from ._job import Job, _to_yaml
from ._pickling import is_plain
from ._plan import Plan, returns_plan_for_dry_run, to_reuse_flags
from ._sending import Shipment, name_function
from ._unawaited import finish_at_exit
from ._warnings import Rules, collects_warnings
from ._worker import is_callable_class, run_point

# A list of points, the path of a table, or {"job": a name, id or Job, "best": N}.
GivenPoints = Sequence[Mapping[str, Any]] | str | os.PathLike[str] | Mapping[str, Any]


@returns_plan_for_dry_run
@collects_warnings
def sweep(
    fn: Callable[..., Any],
    params: Mapping[str, Any] | Sequence[Mapping[str, Any]],
    *,
    metric: str | None = None,
    score: str | None = None,
    over: str | Sequence[str] | None = None,
    per: str | Sequence[str] | None = None,
    stop: str | Mapping[str, Any] | None = None,
    sampler: str = "grid",
    points: int | GivenPoints | None = None,
    start_with: GivenPoints | None = None,
    seed: int | None = None,
    exclude: str | None = None,
    fork: bool = True,
    dry_run: bool = False,
    keep_done: bool = False,
    accept: bool = False,
    warnings: Rules | None = None,
    edition: int | None = None,
    **needs: Any,
) -> Job | Plan:
    """Call fn(**point) for each point that is not done yet, and return at once. The job ends with the script.

    `params` is as in a job file, or a list of points. `metric` is "min NAME" or "max NAME". A dict that `fn` returns
    becomes columns of the results; any other value is the metric, or the column `value`.
    `points` is how many to draw, or points that each run with every combination of `params`. A search runs `start_with`
    first. Both take a list of points, the path of a table, or {"job": job, "best": 3}.
    `score` is "last", "best" or "mean of last N" of the reported values. `over` names parameters to average, such as "seed".
    `per` names parameters, such as "dataset", each of whose values has its own ranking and its own comparisons for `stop`.
    With `fork`, trials are forked from a process that has imported their installed packages, where that is safe.
    `dry_run` only prints and returns the Plan. After an edit, `keep_done` keeps finished results for this run, and `accept` permanently.
    `warnings` maps kinds of warnings to "ignore", "warn" or "error".
    `needs` are cpu, memory, gpu, retries, on, fresh, version and python, and keys of a job file such as name and inputs.
    """
    shipment = Shipment(fn, may_fork=fork)
    shipment.flags += to_reuse_flags(keep_done, accept, needs)
    space: dict[str, Any] = {"sampler": sampler, "params": params, "points": points, "seed": seed, "exclude": exclude}
    space["startWith"] = _write_given_points(start_with)
    if not isinstance(params, Mapping):
        space |= {"sampler": "list", "params": None, "points": list(params)}
    elif isinstance(points, str | os.PathLike | Mapping | Sequence):
        key, own_sampler = ("file", "file") if isinstance(points, str | os.PathLike) else ("points", "list")
        space |= {"sampler": own_sampler if sampler == "grid" else sampler, "params": params or None, "points": None}
        space[key] = _write_given_points(points)
    names = [*(space["params"] or ()), *(name for point in _listed_points(space, "points") for name in point)]
    check_parameters(fn, dict.fromkeys(names), may_lack="file" in space or isinstance(space["points"], Mapping))
    if shipment.draws.exist:
        _refuse_equal_points(space)
    keys: dict[str, Any] = {"sweep": {key: value for key, value in space.items() if value is not None}}
    column = "value"
    if metric is not None:
        goal, _, column = metric.partition(" ")
        if goal not in ("min", "max") or not column:
            raise ValueError(f'metric is {metric!r}: want "min NAME" or "max NAME"')
        keys["metric"] = {"name": column, "goal": goal, "score": score or "last", "over": over or [], "per": per or []}
    elif score or over or per:
        raise ValueError('score, over and per need a metric, such as metric="min loss"')
    needs["env"] = {**(needs.get("env") or {}), "RESULT_COLUMN": column}  # so that it counts for reuse
    texts: list[str] = []
    originals = _find_originals(_list_values(space), texts)
    shipment.survey.texts.update(text for text in texts if not os.path.isabs(text))  # files to copy; volley watches the others
    if originals:
        # Types count for reuse, and not values: a further point must not run the others again.
        types = {(name, kind) for (name, _), value in originals.items() for kind in _find_lost_types(value)}
        needs["env"]["PARAMETER_TYPES"] = shipment.survey.digest(sorted(types, key=repr)).hex()[:32]
    entry = functools.partial(run_point, may_stop=stop is not None, originals=originals)
    needs["stop"] = stop
    if dry_run:
        return shipment.preview("run-sweep", keys, needs, entry)
    job = shipment.start("run-sweep", keys, needs, entry)
    finish_at_exit(job, functools.partial(_finish_sweep, job))
    return job


def _finish_sweep(job: Job) -> None:
    if job._running_follower():
        job.wait(check=True)


def _refuse_equal_points(space: dict[str, Any]) -> None:
    """A point's random numbers follow from its values."""
    for values in _listed_points(space, "points"), *(space["params"] or {}).values():
        if isinstance(values, list | tuple) and len(set(map(_to_yaml, values))) < len(values):
            raise ValueError('equal points would draw the same random numbers: list each once, and add a parameter such as {"repeat": 5}')


def _write_given_points(given: GivenPoints | None) -> object:
    """Return them as a job file has them."""
    if isinstance(given, Mapping):
        return {key: value.id if isinstance(value, Job) else value for key, value in given.items()}
    if isinstance(given, str | os.PathLike):
        return os.path.abspath(given)
    return None if given is None else list(given)


def _listed_points(space: dict[str, Any], key: str) -> list[Mapping[str, Any]]:
    points = space[key]
    return points if isinstance(points, list) else []


def _list_values(space: dict[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield each value that a sweep spells out, after the name of its parameter."""
    for point in _listed_points(space, "points") + _listed_points(space, "startWith"):
        yield from point.items()
    for name, given in (space["params"] or {}).items():
        for values in given.values() if isinstance(given, Mapping) else [given]:
            is_list = getattr(values, "ndim", 0) or (isinstance(values, Sequence) and not isinstance(values, str))
            if not isinstance(values, range):
                yield from ((name, value) for value in (values if is_list else [values]))


def _find_lost_types(value: Any) -> set[type]:
    """Return the types in a value that JSON does not keep. NumPy's scalars pass for Python's."""
    if value is None or type(value) in (str, int, float, bool) or getattr(value, "ndim", None) == 0:
        return set()
    lost, members = {type(value)} - {list, dict}, value if isinstance(value, list | tuple) else ()
    if isinstance(value, Mapping):
        lost, members = lost | ({type(key) for key in value} - {str}), list(value.values())
    return lost.union(*map(_find_lost_types, members))


def _find_originals(values: Iterable[tuple[str, Any]], texts: list[str]) -> dict[tuple[str, str], object]:
    """Return the values that JSON changes, such as tuples and paths, by their parameter and JSON. Add all their texts to `texts`."""
    found: dict[tuple[str, str], object] = {}
    for name, value in values:
        plain = json.loads(_to_yaml(value))
        is_plain(plain, texts)
        text = json.dumps(plain, sort_keys=True)
        first = found.setdefault((name, text), value)
        if first is not value and _find_lost_types(first) != _find_lost_types(value):
            raise ValueError(f"{name} has the values {first!r} and {value!r}, which are both {text} in a job: keep one")
    return {key: value for key, value in found.items() if _find_lost_types(value)}


def check_parameters(function: Callable[..., Any], params: Mapping[str, Any], *, may_lack: bool = False) -> None:
    """Raise here what each task would. With `may_lack`, tasks get further parameters that are not known here."""
    try:
        with contextlib.suppress(ValueError):  # it has no signature
            if not is_callable_class(function):
                signature = inspect.signature(function, follow_wrapped=False)
                (signature.bind_partial if may_lack else signature.bind)(**params)
    except TypeError as error:
        raise TypeError(f"{name_function(function)} cannot be called with the parameters {list(params)}: {error}") from None
