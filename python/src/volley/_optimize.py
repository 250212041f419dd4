# SPDX-License-Identifier: Apache-2.0
"""Runs the trials of an Optuna study."""

from __future__ import annotations

import contextlib
import math
import socket
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from multiprocessing.connection import Client
from multiprocessing.connection import Connection as Pipe
from typing import Any

from ._errors import VolleyError
from ._executor import Executor
from ._job import Job
from ._objective import check_objective, optimize_objective
from ._results import Results
from ._sending import name_function, scratch_folder
from ._sweep import check_parameters
from ._trial_guard import guard_trials
from ._worker import run_trial

# How often the metrics of trials that are jobs are read. Workers send them no more often.
_POLL_SECONDS = 1


def optimize(
    study: Any,
    fn: Callable[..., Any],
    space: Mapping[str, Any] | None = None,
    *,
    trials: int,
    workers: int | None = None,
    metric: str | None = None,
    catch: tuple[type[Exception], ...] = (),
    **needs: Any,
) -> None:
    """Run `trials` more trials of a study as fn(trial), `workers` at once, with the `needs` of an Executor.

    With a `space` of distributions, the call is fn(**params) instead, and the rest of this text applies.
    The value of a trial is what `fn` returns, or else last reports; `metric` chooses among several names. As in Optuna,
    an exception fails its trial, and ends the search unless `catch` has its class. The study's pruner judges the reports,
    and volley.Stopped is raised in a trial that it gives up.
    """
    if space is None:
        check_objective(fn, metric)
        with guard_trials(study) as guarded, Executor(workers, **{"name": name_function(fn), **needs}) as executor:
            optimize_objective(guarded, fn, executor, trials, catch)
        return
    check_parameters(fn, space)
    with (
        guard_trials(study) as guarded,
        scratch_folder("/tmp") as folder,
        socket.create_server(f"{folder}/reports", family=socket.AF_UNIX, backlog=socket.SOMAXCONN) as listener,
        Executor(workers, **{"name": name_function(fn), **needs}) as executor,
    ):
        search = _Search(guarded, metric, executor, listener)
        try:
            while trials > 0 or search.running:
                while trials > 0 and len(search.running) < executor._max_workers:
                    search.start_trial(fn, space, trials)
                    trials -= 1
                for number in search.wait_for_news():
                    try:
                        search.finish_trial(search.running.pop(number))
                    except catch:
                        if executor._log.list_errors():  # it is no failure of the trial
                            raise
        except BaseException as error:
            for run in search.running.values():  # or a stored study would have them running for ever
                _tell_state(study, run.trial, "FAIL")
            executor._abort(error)
            raise


class _Run:
    """A trial that has been started."""

    def __init__(self, trial: Any, future: Future[Any]) -> None:
        self.trial, self.future = trial, future
        self.told: dict[int, float] = {}  # by step
        self.is_pruned = False


class _Search:
    """Passes reports and outcomes to a study, all in the caller's thread."""

    def __init__(self, study: Any, metric: str | None, executor: Executor, listener: socket.socket) -> None:
        self.running: dict[int, _Run] = {}
        self._study, self._metric, self._executor, self._listener = study, metric, executor, listener
        self._pruner = type(study.pruner).__name__ if hasattr(study, "pruner") else "NopPruner"
        self._reported_names: set[str] = set()
        self._next_poll = 0.0
        listener.settimeout(_POLL_SECONDS)

    def start_trial(self, function: object, space: Mapping[str, Any], number: int) -> None:
        trial, address = self._study.ask(dict(space)), self._listener.getsockname()
        future = self._executor.submit(run_trial, function, trial.params, number, address if self._executor._is_warm else None)
        self.running[number] = _Run(trial, future)
        future.add_done_callback(lambda _: Client(address).close())  # ends wait_for_news

    def wait_for_news(self) -> list[int]:
        """Judge what trials report, and return the numbers of those that have ended."""
        with contextlib.suppress(TimeoutError, EOFError, ConnectionError), self._listener.accept()[0] as connection:
            connection.settimeout(None)
            with Pipe(connection.detach()) as task:
                number, report = task.recv()
                task.send(number not in self.running or self._judge_reports(self.running[number], [report]))
        if self._pruner != "NopPruner" and time.monotonic() > self._next_poll:
            for run in self.running.values():
                if not run.future.done() and (job := self._executor._job_of_call.get(run.future)):
                    self._judge_job(run, job)
            self._next_poll = time.monotonic() + _POLL_SECONDS
        return [number for number, run in self.running.items() if run.future.done()]

    def _judge_job(self, run: _Run, job: Job) -> None:
        with contextlib.suppress(VolleyError):  # the command that follows the job reports a lasting one
            is_pruned = self._judge_reports(run, _read_reports(job))
            if is_pruned:
                job.cancel()

    def _judge_reports(self, run: _Run, reports: Iterable[dict[str, Any]]) -> bool:
        """Tell the study the new ones, and return whether the trial is given up."""
        for report in reports if _is_of_optuna(run.trial) else ():
            step, values = report["step"], report["metrics"]
            self._reported_names.update(values)
            name = self._metric or min(self._reported_names, default="")
            if len(self._study.directions) > 1:
                self._end_pruning("Optuna cannot prune by several objectives")
            elif not self._metric and len(self._reported_names) > 1:
                self._end_pruning(f"let metric= name one of {sorted(self._reported_names)}")
            elif name in values and step not in run.told and not run.is_pruned:
                run.told[step] = values[name]
                run.trial.report(values[name], step)
                run.is_pruned = self._pruner != "NopPruner" and not run.future.done() and bool(run.trial.should_prune())
        return run.is_pruned

    def _end_pruning(self, reason: str) -> None:
        if self._pruner != "NopPruner":
            text = f"the study's {self._pruner} stops no more trials: {reason}"
            self._executor._log.warn("pruner-unused", self._pruner, text, stacklevel=1)
        self._pruner = "NopPruner"

    def finish_trial(self, run: _Run) -> None:
        error = run.future.exception()
        if run.is_pruned or (_is_of_optuna(error) and type(error).__name__ == "TrialPruned"):
            _tell_state(self._study, run.trial, "PRUNED")
            return
        try:
            result, reports = run.future.result()
            value = _choose_value(result, reports, self._metric)
        except BaseException:
            _tell_state(self._study, run.trial, "FAIL")
            raise
        self._judge_reports(run, reports)
        self._study.tell(run.trial, value)
        reported = [number for report in reports for number in report["metrics"].values()]
        if run.told and not self._metric and not math.isnan(value) and value not in reported:  # as a loss beside an accuracy
            self._end_pruning("a trial returns another value than it reports; to prune by the reports, name them with metric=")
        elif not run.told and self._pruner != "NopPruner" and (reports or self._pruner != "MedianPruner"):  # the default
            text = f"the study's {self._pruner} needs volley.report(step, {self._metric or 'loss'}=...) in trials"
            self._executor._log.warn("pruner-unused", self._pruner, text, stacklevel=3)


def _read_reports(job: Job) -> Iterable[dict[str, Any]]:
    for row in Results(["results", job.id, "--history"], job._cwd):
        names = row.keys() - {"index", "step", "state"}
        values = {name: row[name] for name in names if isinstance(row[name], int | float)}
        yield {"step": row["step"], "metrics": values or dict.fromkeys(names, math.nan)}  # JSON has null for NaN


def _choose_value(result: object, reports: list[dict[str, Any]], metric: str | None) -> Any:
    if result is not None and not isinstance(result, Mapping):
        return result
    values = {name: number for report in reports for name, number in report["metrics"].items()} | dict(result or {})
    if metric is None and len(values) == 1:
        (metric,) = values
    if metric not in values:
        raise ValueError(f"the trial has no value: return one, or let metric= name one of its metrics {list(values)}")
    return values[metric]


def _is_of_optuna(value: object) -> bool:
    return type(value).__module__.startswith("optuna.")


def _tell_state(study: Any, trial: Any, state: str) -> None:
    if _is_of_optuna(trial):
        from optuna.trial import TrialState

        study.tell(trial, state=TrialState[state])
