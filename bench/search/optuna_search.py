# SPDX-License-Identifier: Apache-2.0
"""Searches with Optuna's samplers, each with its defaults. Their losses are kept in .bench, since they take 40 minutes."""

import collections
import hashlib
import importlib.metadata
import json
import math
import time
from collections.abc import Iterator
from pathlib import Path

import optuna
import problems

KEPT_LOSSES = Path(__file__).resolve().parents[2] / ".bench/search"

optuna.logging.set_verbosity(optuna.logging.ERROR)


def make_distributions(params: problems.Params) -> dict[str, optuna.distributions.BaseDistribution]:
    distributions: dict[str, optuna.distributions.BaseDistribution] = {}
    for name, axis in params.items():
        [(form, values)] = axis.items()
        if form == "values":
            distributions[name] = optuna.distributions.CategoricalDistribution(values)
        elif form == "int":
            distributions[name] = optuna.distributions.IntDistribution(*values)
        else:
            distributions[name] = optuna.distributions.FloatDistribution(*values, log=form == "log")
    return distributions


def run_trials(study: optuna.Study, problem: problems.Problem, at_once: int) -> Iterator[float]:
    """Yields the loss of each trial as it is drawn. Optuna learns it when the trial is the oldest of `at_once`."""
    distributions = make_distributions(problem.params)
    running: collections.deque[tuple[optuna.Trial, float]] = collections.deque()
    while True:
        if len(running) == at_once:
            oldest, loss = running.popleft()
            if math.isnan(loss):
                study.tell(oldest, state=optuna.trial.TrialState.FAIL)
            else:
                study.tell(oldest, loss)
        trial = study.ask(distributions)
        running.append((trial, problem.loss(trial.params)))
        yield running[-1][1]


def search(name: str, sampler: str, trials: int, at_once: int, seed: int) -> list[float]:
    """Returns the losses of a search on one of PROBLEMS, by trial."""
    problem = problems.PROBLEMS[name]
    versions = [importlib.metadata.version(package) for package in ("optuna", "scikit-learn", "scipy", "torch")]
    # A loss at a fixed point shows an edit of the problem.
    example = problem.loss({param: next(iter(axis.values()))[0] for param, axis in problem.params.items()})
    key = json.dumps([name, problem.params, example, sampler, trials, at_once, seed, versions])
    kept = KEPT_LOSSES / f"{hashlib.sha256(key.encode()).hexdigest()}.json"
    if not kept.exists():
        losses = run_trials(optuna.create_study(sampler=getattr(optuna.samplers, sampler)(seed=seed)), problem, at_once)
        KEPT_LOSSES.mkdir(parents=True, exist_ok=True)
        kept.with_suffix(".part").write_text(json.dumps([next(losses) for _ in range(trials)]))
        kept.with_suffix(".part").replace(kept)
    return list(json.loads(kept.read_text()))


def time_suggestion(problem: problems.Problem, history: list[problems.Point], at_once: int, count: int) -> float:
    """Returns the CPU seconds of one of GPSampler's suggestions after the trials of a history, as the mean of `count`."""
    study = optuna.create_study(sampler=optuna.samplers.GPSampler(seed=0))
    distributions = make_distributions(problem.params)
    for point in history:
        study.add_trial(optuna.trial.create_trial(params=point, distributions=distributions, value=problem.loss(point)))
    losses = run_trials(study, problem, at_once)
    for _ in range(at_once):  # the first also imports PyTorch, and has no earlier fit to begin with
        next(losses)
    start = time.process_time()
    for _ in range(count):
        next(losses)
    return (time.process_time() - start) / count
