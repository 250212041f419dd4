# SPDX-License-Identifier: Apache-2.0
"""A sweep of short scikit-learn trials with volley.sweep and with joblib: `make bench-trials`.

Each turn is a new interpreter in a git project where nothing has run, and is timed as a whole. Only volley has the results on disk.
"""

import argparse
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import user_project

TURN = Path(__file__).with_name("trials_turn.py")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    seconds: dict[str, list[float]] = {"volley": [], "joblib": []}
    answers = set()
    with user_project.create(user_project.read_sources(TURN)) as project:
        for system in [*seconds] * args.rounds:
            project.forget_runs()
            begin = time.perf_counter()
            answers.add(subprocess.check_output([project.python, TURN.name, system], cwd=project.folder, env=project.env))
            seconds[system].append(time.perf_counter() - begin)
    if len(answers) != 1:
        sys.exit(f"the systems disagree about the best accuracy: {answers}")
    for system, times in seconds.items():
        print(f"{system}: {statistics.median(times):.1f} s")


if __name__ == "__main__":
    main()
