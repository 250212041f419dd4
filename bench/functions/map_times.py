# SPDX-License-Identifier: Apache-2.0
"""volley.map beside multiprocessing.Pool, joblib, Dask and Ray, with a model that is slow to load: `make bench-functions`.

Each turn is a new interpreter in a git project where nothing has run. Times run from its start to its first and its last
result. Only volley has the results on disk. Dask and Ray get batches of 256 items, as the pool and volley make them.
"""

import argparse
import statistics
import subprocess
import sys
import time
from pathlib import Path

import map_turn
import slow_model

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import user_project


def time_turn(project: user_project.Project, name: str, items: int) -> list[float]:
    project.forget_runs()
    began = time.time()
    output = subprocess.check_output([project.python, "map_turn.py", name, str(items)], cwd=project.folder, env=project.env)
    return [float(word) - began for word in output.split()[-2:]]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--items", type=int, default=100_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--only", nargs="+", choices=map_turn.CONTESTANTS, default=list(map_turn.CONTESTANTS))
    args = parser.parse_args()
    with user_project.create(user_project.read_sources(map_turn.__file__, slow_model.__file__)) as project:
        rounds = [[time_turn(project, name, args.items) for name in args.only] for _ in range(args.rounds)]
    medians = [list(map(statistics.median, zip(*turns))) for turns in zip(*rounds)]
    print(f"| | first result | last result | of {args.only[0]} |\n|---|---|---|---|")
    for name, (first, last) in zip(args.only, medians):
        print(f"| {name} | {first:.2f} s | {last:.2f} s | {last / medians[0][1]:.2f} |")


if __name__ == "__main__":
    main()
