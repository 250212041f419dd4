# SPDX-License-Identifier: Apache-2.0
"""Compares `sampler: tpe` with Optuna's TPESampler and with random search, on test functions whose minimum is 0."""

import argparse
import json
import math
import statistics
import subprocess
import sys
from pathlib import Path
from typing import Any

import optuna

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import user_project

# The parameters of a sweep, as in a job file.
Params = dict[str, dict[str, list[Any]]]


def make_cube(dimensions: int, low: float, high: float) -> Params:
    return {f"x{i}": {"float": [low, high]} for i in range(dimensions)}


def sum_terms(term: str, count: int) -> str:
    return "(" + " + ".join(term.format(x=f"x{i}", y=f"x{i + 1}") for i in range(count)) + ")"


# Each formula is valid in Python and, with ^ for **, in awk.
FUNCTIONS: dict[str, tuple[str, Params]] = {
    "Branin, 2 parameters": (
        "(y - 0.12918451 * x**2 + 1.59154943 * x - 6)**2 + 9.60211264 * (cos(x) + 1)",
        {"x": {"float": [-5, 10]}, "y": {"float": [0, 15]}},
    ),
    "Rosenbrock, 4": (sum_terms("100 * ({y} - {x}**2)**2 + (1 - {x})**2", 3), make_cube(4, -2, 2)),
    "Rastrigin, 5": (sum_terms("10 + {x}**2 - 10 * cos(6.28318531 * {x})", 5), make_cube(5, -5.12, 5.12)),
    "Styblinski-Tang, 8": (sum_terms("39.16617 + ({x}**4 - 16 * {x}**2 + 5 * {x}) / 2", 8), make_cube(8, -5, 5)),
    "log, integer and 2 categorical": (
        '(log(lr) + 7 - 3 * (opt == "b"))**2 / 4 + (depth - 9)**2 / 20 + (opt != "b") + (act != "c") / 2',
        {
            "lr": {"log": [1e-6, 1]},
            "depth": {"int": [1, 32]},
            "opt": {"values": list("abc")},
            "act": {"values": list("abcde")},
        },
    ),
}


def best_of_volley(project: user_project.Project, formula: str, params: Params, trials: int, seed: int) -> float:
    variables = [word for name in params for word in ("-v", f"{name}={{{name}}}")]
    job = {
        "command": ["awk", *variables, f"BEGIN {{ loss = {formula.replace('**', '^')}; print loss }}"],
        "sweep": {"sampler": "tpe", "points": trials, "seed": seed, "params": params},
        "metric": {"name": "loss", "goal": "min", "pattern": r"(\S+)"},
        "concurrency": 1,
    }
    project.forget_runs()
    (project.folder / "search.yaml").write_text(json.dumps(job))
    command = [project.env["VOLLEY_BINARY"], "run", "search.yaml", "-o", "json"]
    done = subprocess.run(command, cwd=project.folder, env=project.env, check=True, capture_output=True)
    return float(json.loads(done.stdout)["best"]["value"])


def best_of_optuna(formula: str, params: Params, trials: int, sampler: optuna.samplers.BaseSampler) -> float:
    def objective(trial: optuna.Trial) -> float:
        point: dict[str, Any] = {}
        for name, axis in params.items():
            [(form, values)] = axis.items()
            if form == "values":
                point[name] = trial.suggest_categorical(name, values)
            elif form == "int":
                point[name] = trial.suggest_int(name, *values)
            else:
                point[name] = trial.suggest_float(name, *values, log=form == "log")
        return float(eval(formula, {"cos": math.cos, "log": math.log}, point))

    study = optuna.create_study(sampler=sampler)
    study.optimize(objective, n_trials=trials)
    return study.best_value


def format_quartiles(values: list[float]) -> str:
    low, median, high = statistics.quantiles(values)
    return f"{median:.3g} ({low:.3g} to {high:.3g})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--trials", type=int, default=100)
    parser.add_argument("--seeds", type=int, default=20)
    args = parser.parse_args()
    optuna.logging.set_verbosity(optuna.logging.ERROR)
    print(f"| function | Volley | Optuna {optuna.__version__} | random |\n|---|---|---|---|")
    seeds = range(args.seeds)
    for name, (formula, params) in FUNCTIONS.items():
        with user_project.create({}) as project:
            columns = [[best_of_volley(project, formula, params, args.trials, seed) for seed in seeds]]
        for sampler in (optuna.samplers.TPESampler, optuna.samplers.RandomSampler):
            columns.append([best_of_optuna(formula, params, args.trials, sampler(seed=seed)) for seed in seeds])
        print(f"| {name} | {' | '.join(map(format_quartiles, columns))} |", flush=True)


if __name__ == "__main__":
    main()
