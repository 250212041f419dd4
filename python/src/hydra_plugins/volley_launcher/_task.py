# SPDX-License-Identifier: Apache-2.0
"""The program of a task: one of Hydra's runs."""

import numbers
import os
import sys
import traceback
from pathlib import Path
from typing import BinaryIO

from hydra.core.singleton import Singleton
from hydra.core.utils import JobStatus, run_job, setup_globals
from omegaconf import open_dict

import volley
from volley._pickling import Failure, TaskUnpickler, dumps, loads


def run_task(file: BinaryIO, number: int) -> int:
    """Write the run's JobReturn beside the batch, and return the exit status."""
    batch_file = Path(file.name)
    with file:
        context, function, singletons, names, configs = TaskUnpickler(file.read()).load()
    vars(sys.modules["__main__"]).update(names)
    Singleton.set_state(singletons)
    setup_globals()
    config = loads(configs[number])
    with open_dict(config):
        config.hydra.job.id = config.hydra.job.num = number
    returned = run_job(function, config, "hydra.sweep.dir", "hydra.sweep.subdir", context)
    value = returned._return_value  # the property raises a failure
    if returned.status == JobStatus.FAILED:
        traceback.print_exception(value)
        returned.return_value = Failure.capture(value)
    elif isinstance(value, numbers.Real):
        volley.report(value=float(value))
    unfinished = batch_file.with_name(f"{number}.{os.getpid()}")
    unfinished.write_bytes(dumps(returned))
    unfinished.replace(batch_file.with_name(f"{number}.pickle"))
    return int(returned.status == JobStatus.FAILED)
