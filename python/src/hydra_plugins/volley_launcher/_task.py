# SPDX-License-Identifier: Apache-2.0
"""The program of a task: one of Hydra's runs."""

import atexit
import contextlib
import gc
import numbers
import os
import pickle
import subprocess
import sys
import time
import traceback
from pathlib import Path
from typing import Any, BinaryIO

from hydra._internal.hydra import Hydra
from hydra.core.singleton import Singleton
from hydra.core.utils import JobRuntime, JobStatus, run_job, setup_globals
from omegaconf import open_dict

import volley
from volley._failure import Failure
from volley._pickling import Classes, TaskUnpickler, dumps, loads
from volley._sending import name_function

from ._script import list_script_classes

# How long the other ranks of a run that has succeeded may take to end.
_RANK_EXIT_SECONDS = 30


def run_script(file: BinaryIO, number: int) -> str:
    """Start the script, and exit after the run, which takes the place of its sweep."""
    with file:
        script, function_name, context, runs = pickle.load(file)

    def run_and_exit(hydra: Hydra, config_name: object, task_function: Any, *args: object, **kwargs: object) -> None:
        if name_function(task_function) == function_name:  # the launch has run any other
            Hydra.run, Hydra.multirun = methods
            classes = list_script_classes()
            sys.exit(_run_job(Path(file.name), number, runs[number], loads(context, classes), task_function, classes))

    methods = Hydra.run, Hydra.multirun
    Hydra.run = Hydra.multirun = run_and_exit
    script.run()
    return f"{script.file} has ended without calling {function_name}: try hydra.launcher.script=false"


def run_task(file: BinaryIO, number: int) -> int:
    """Run a pickled task function."""
    with file:
        context, function, singletons, names, variables, runs = TaskUnpickler(file.read()).load()
    os.environ.update(variables | os.environ)
    vars(sys.modules["__main__"]).update(names)
    Singleton.set_state(singletons)
    return _run_job(Path(file.name), number, runs[number], context, function, {})


_ranks: list[subprocess.Popen[Any]] = []


@atexit.register  # before the libraries do, so that this rank has left its process group
def _await_ranks() -> None:
    """The worker would kill them when this process ends."""
    deadline = time.monotonic() + _RANK_EXIT_SECONDS
    for rank in _ranks:
        with contextlib.suppress(subprocess.TimeoutExpired):
            rank.wait(deadline - time.monotonic())


def _run_job(batch_file: Path, number: int, run: tuple[list[str], bytes], context: Any, function: Any, classes: Classes) -> int:
    """Write the run's JobReturn beside the batch, and return the exit status."""
    setup_globals()
    argv, config = run[0], loads(run[1], classes)
    sys.argv = argv.copy()
    JobRuntime().set("name", config.hydra.job.name)
    with open_dict(config):
        config.hydra.job.id = config.hydra.job.num = number
        if "run.dir" not in repr(config):  # else the config has its own use for it
            config.hydra.run.dir = "${..runtime.output_dir}"  # Lightning gives it to the other ranks
    returned = run_job(function, config, "hydra.sweep.dir", "hydra.sweep.subdir", context)
    if returned.status != JobStatus.FAILED and "LOCAL_RANK" in os.environ:
        _ranks.extend(child for child in gc.get_objects() if type(child) is subprocess.Popen and argv[-1] in str(child.args))
    value = returned._return_value  # the property raises a failure
    if returned.status == JobStatus.FAILED:
        traceback.print_exception(value)
        returned.return_value = Failure.capture(value)
    elif isinstance(value, numbers.Real):
        volley.report(value=float(value))
    unfinished = batch_file.with_name(f"{number}.{os.getpid()}")
    unfinished.write_bytes(dumps(returned, classes))
    unfinished.replace(batch_file.with_name(f"{number}.pickle"))
    return int(returned.status == JobStatus.FAILED)
