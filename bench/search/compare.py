# SPDX-License-Identifier: Apache-2.0
"""Compares Volley's adaptive samplers with Optuna's: the best loss that they find, and the CPU time of a suggestion."""

import argparse
import math
import statistics
import sys
from collections.abc import Iterable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import optuna_search
import problems
import user_project
import volley_search

# The suggestions after so many trials are timed, and so many of them.
TIMED_AFTER = 200
TIMED_SUGGESTIONS = 10
TIMED_PROBLEMS = ("Rosenbrock, 4", "Styblinski-Tang, 8", "log, integer and 2 categorical")


def find_best(losses: Iterable[float]) -> float:
    return min(loss for loss in losses if not math.isnan(loss))


def format_quartiles(values: list[float]) -> str:
    low, median, high = (f"{value:.0f}" if value >= 1000 else f"{value:.3g}" for value in statistics.quantiles(values))
    return f"{median} ({low} to {high})"


def compare_losses(project: user_project.Project, args: argparse.Namespace) -> None:
    trials = args.trials
    print(f"| problem | `gp`, {trials} trials | `tpe`, {trials} | `GPSampler`, {trials} | `TPESampler`, {2 * trials} |\n|---|---|---|---|---|")
    for name, problem in problems.PROBLEMS.items():
        if args.problems and not name.startswith(tuple(args.problems)):
            continue
        columns = []
        for sampler in ("gp", "tpe"):
            searches = (volley_search.search(project, problem, sampler, count=trials, at_once=args.at_once, seed=seed) for seed in range(args.seeds))
            columns.append([find_best(trial.loss for trial in search) for search in searches])
        for sampler, count, seeds in (("GPSampler", trials, args.gp_seeds or args.seeds), ("TPESampler", 2 * trials, args.seeds)):
            columns.append([find_best(optuna_search.search(name, sampler, count, args.at_once, seed)) for seed in range(seeds)])
        print(f"| {name} | {' | '.join(map(format_quartiles, columns))} |", flush=True)


def compare_cpu(project: user_project.Project, args: argparse.Namespace) -> None:
    """Both go on from Volley's trials. Volley's time includes running and recording a task."""
    print(f"| CPU time of a suggestion after {TIMED_AFTER} trials | `gp` | `GPSampler` |\n|---|---|---|")
    for name in TIMED_PROBLEMS:
        problem = problems.PROBLEMS[name]
        trials = volley_search.search(project, problem, "gp", count=TIMED_AFTER + TIMED_SUGGESTIONS, at_once=args.at_once, seed=0)
        ours = (trials[-1].cpu_seconds - trials[TIMED_AFTER - 1].cpu_seconds) / TIMED_SUGGESTIONS
        theirs = optuna_search.time_suggestion(problem, [trial.point for trial in trials[:TIMED_AFTER]], args.at_once, TIMED_SUGGESTIONS)
        print(f"| {name} | {ours * 1000:.0f} ms | {theirs * 1000:.0f} ms |", flush=True)


def main() -> None:
    tables = {"losses": compare_losses, "cpu": compare_cpu}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=tables, help="print one of the tables")
    parser.add_argument("--problems", nargs="+", help="only the losses of those whose names begin with these words")
    parser.add_argument("--trials", type=int, default=50, help="Optuna's TPESampler gets twice as many")
    parser.add_argument("--at-once", type=int, default=4)
    parser.add_argument("--seeds", type=int, default=20)
    parser.add_argument("--gp-seeds", type=int, help="fewer for GPSampler, which takes two minutes for each")
    args = parser.parse_args()
    with user_project.create({}, files=0, environment=None) as project:
        for name, print_table in tables.items():
            if args.only in (None, name):
                print_table(project, args)
                print()


if __name__ == "__main__":
    main()
