# SPDX-License-Identifier: Apache-2.0
"""Sweeps of a function."""

from __future__ import annotations

import contextlib
import functools
import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._job import Job
from ._sending import Shipment, name_function
from ._worker import is_callable_class, run_point


def sweep(
    fn: Callable[..., Any],
    params: Mapping[str, Any] | Sequence[Mapping[str, Any]],
    *,
    metric: str | None = None,
    stop: str | Mapping[str, Any] | None = None,
    sampler: str = "grid",
    points: int | None = None,
    seed: int | None = None,
    exclude: str | None = None,
    **needs: Any,
) -> Job:
    """Call fn(**point) for each point that is not done yet, and return at once. The job ends with the script, so wait for it.

    `params` is as in a job file, or a list of points. `metric` is "min NAME" or "max NAME". A dict that `fn` returns
    becomes columns of the results; any other value is the metric, or the column `value`.
    `needs` are cpu, memory, gpu, retries, on, fresh, version and python, and keys of a job file such as name and inputs.
    """
    shipment = Shipment(fn)
    space: dict[str, Any] = {"sampler": sampler, "params": params, "points": points, "seed": seed, "exclude": exclude}
    if not isinstance(params, Mapping):
        space |= {"sampler": "list", "params": None, "points": list(params)}
    check_parameters(fn, space["params"] or {name: None for point in space["points"] or () for name in point})
    keys: dict[str, Any] = {"sweep": {key: value for key, value in space.items() if value is not None}}
    column = "value"
    if metric is not None:
        goal, _, column = metric.partition(" ")
        if goal not in ("min", "max") or not column:
            raise ValueError(f'metric is {metric!r}: want "min NAME" or "max NAME"')
        keys["metric"] = {"name": column, "goal": goal}
    needs["env"] = {**(needs.get("env") or {}), "RESULT_COLUMN": column}  # so that it counts for reuse
    return shipment.start("run-sweep", keys, {**needs, "stop": stop}, functools.partial(run_point, may_stop=stop is not None))


def check_parameters(function: Callable[..., Any], params: Mapping[str, Any]) -> None:
    """Raise here what each task would."""
    try:
        with contextlib.suppress(ValueError):  # it has no signature
            if not is_callable_class(function):
                inspect.signature(function, follow_wrapped=False).bind(**params)
    except TypeError as error:
        raise TypeError(f"{name_function(function)} cannot be called with the parameters {list(params)}: {error}") from None
