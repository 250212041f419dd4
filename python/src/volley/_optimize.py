# SPDX-License-Identifier: Apache-2.0
"""Runs the trials of an Optuna study."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Mapping
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any

from ._executor import Executor
from ._sending import name_function
from ._sweep import check_parameters
from ._worker import run_trial


def optimize(
    study: Any,
    fn: Callable[..., Any],
    space: Mapping[str, Any],
    *,
    trials: int,
    workers: int | None = None,
    metric: str | None = None,
    catch: tuple[type[Exception], ...] = (),
    **needs: Any,
) -> None:
    """Run `trials` more trials of a study as fn(**params), `workers` at once, with the `needs` of an Executor.

    The value of a trial is what `fn` returns, or else last reports; `metric` chooses among several names. As in Optuna,
    an exception fails its trial, and ends the search unless `catch` has its class.
    """
    check_parameters(fn, space)
    running: dict[Future[Any], Any] = {}
    with Executor(workers, **{"name": name_function(fn), **needs}) as executor:
        try:
            while trials > 0 or running:
                while trials > 0 and len(running) < executor._max_workers:
                    trial = study.ask(dict(space))
                    running[executor.submit(run_trial, fn, trial.params)] = trial
                    trials -= 1
                for future in wait(running, return_when=FIRST_COMPLETED).done:
                    try:
                        _tell_outcome(study, running.pop(future), future, metric)
                    except catch as error:
                        warnings.warn(f"a trial has failed: {error!r}", stacklevel=2)
        except BaseException as error:
            for trial in running.values():  # or a stored study would have them running for ever
                _tell_state(study, trial, "FAIL")
            executor._abort(error)
            raise


def _is_of_optuna(value: object) -> bool:
    return type(value).__module__.startswith("optuna.")


def _tell_state(study: Any, trial: Any, state: str) -> None:
    if _is_of_optuna(trial):
        from optuna.trial import TrialState

        study.tell(trial, state=TrialState[state])


def _tell_outcome(study: Any, trial: Any, future: Future[Any], metric: str | None) -> None:
    try:
        value, reports = future.result()
        values = {name: number for report in reports for name, number in report["metrics"].items()}
        values |= value if isinstance(value, Mapping) else {}
        if metric is None and len(values) == 1:
            (metric,) = values
        if value is None or isinstance(value, Mapping):
            if metric not in values:
                raise ValueError(f"the trial has no value: return one, or let metric= name one of its metrics {list(values)}")
            value = values[metric]
    except BaseException as error:
        is_pruned = _is_of_optuna(error) and type(error).__name__ == "TrialPruned"
        _tell_state(study, trial, "PRUNED" if is_pruned else "FAIL")
        if is_pruned:
            return
        raise
    if _is_of_optuna(trial) and len(study.directions) == 1:
        for number, report in enumerate((report for report in reports if metric in report["metrics"]), 1):
            trial.report(report["metrics"][metric], report.get("step", number))
    study.tell(trial, value)
