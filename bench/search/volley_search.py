# SPDX-License-Identifier: Apache-2.0
"""Searches with `volley run`. Each task passes its point to this process, and waits for its loss.

So the order of results is the same as for Optuna, whatever the machine, and no task has to import scikit-learn.
"""

import json
import math
import os
import select
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import problems
import psutil
import user_project

# A trial that has diverged fails.
SCRIPT = """
mkfifo "$PIPES/{index}"
echo {index} "$VOLLEY_PARAMS" > "$PIPES/points"
read -r loss < "$PIPES/{index}"
[ "$loss" != nan ] || exit 1
echo "loss=$loss"
"""


class Trial(NamedTuple):
    point: problems.Point
    loss: float
    # What Volley's process had used when the trial had started. That is the coordinator, the worker and the command.
    cpu_seconds: float


def read_lines(pipe: int, volley: subprocess.Popen[bytes]) -> Iterator[bytes]:
    rest = b""
    while volley.poll() is None:
        if select.select([pipe], [], [], 1)[0]:
            *lines, rest = (rest + os.read(pipe, 1 << 16)).split(b"\n")
            yield from lines
    raise RuntimeError(f"volley has ended with status {volley.returncode} before its trials")


def answer_trials(volley: subprocess.Popen[bytes], pipes: Path, problem: problems.Problem, count: int, at_once: int) -> list[Trial]:
    """Ends the oldest trial whenever `at_once` are running."""
    trials: dict[int, Trial] = {}
    running: set[int] = set()
    with (pipes / "points").open("r+b", buffering=0) as points:  # as a writer too, it never reads an end
        lines = read_lines(points.fileno(), volley)
        while running or len(trials) < count:
            if len(running) < at_once and len(trials) < count:
                index, params = next(lines).split(maxsplit=1)
                point = json.loads(params)
                trials[int(index)] = Trial(point, problem.loss(point), sum(psutil.Process(volley.pid).cpu_times()[:2]))
                running.add(int(index))
            else:
                oldest = min(running)
                running.remove(oldest)
                loss = trials[oldest].loss
                (pipes / str(oldest)).write_text(f"{loss if math.isfinite(loss) else math.nan}\n")
    return [trials[index] for index in range(count)]


def search(project: user_project.Project, problem: problems.Problem, sampler: str, *, count: int, at_once: int, seed: int) -> list[Trial]:
    with tempfile.TemporaryDirectory() as pipes:
        os.mkfifo(Path(pipes, "points"))
        job = {
            "run": SCRIPT,
            "env": {"PIPES": pipes},
            "sweep": {"sampler": sampler, "points": count, "seed": seed, "params": problem.params},
            "metric": {"name": "loss", "goal": "min", "pattern": r"loss=(\S+)"},
            "concurrency": at_once,
        }
        project.forget_runs()
        (project.folder / "search.yaml").write_text(json.dumps(job))
        command = [project.env["VOLLEY_BINARY"], "run", "search.yaml", "-j", str(at_once)]
        with subprocess.Popen(command, cwd=project.folder, env=project.env, stdout=subprocess.DEVNULL) as volley:
            try:
                return answer_trials(volley, Path(pipes), problem, count, at_once)
            except BaseException:
                volley.terminate()
                raise
