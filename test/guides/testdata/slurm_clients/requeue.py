# SPDX-License-Identifier: Apache-2.0
"""Signals a checkpointable function, which submitit then requeues with `scontrol requeue`."""

import os
import pathlib
import subprocess
import time

import submitit


class Training(submitit.helpers.Checkpointable):
    def __init__(self):
        self.starts = 0

    def __call__(self, marker):
        self.starts += 1
        if self.starts == 1:
            pathlib.Path(marker).touch()
            while True:
                time.sleep(0.2)
        return self.starts, os.environ["SLURM_RESTART_COUNT"]


executor = submitit.AutoExecutor(folder="logs")
executor.update_parameters(timeout_min=60)
markers = [pathlib.Path(name).absolute() for name in ("single", "task")]
single = executor.submit(Training(), markers[0])
while not markers[0].exists():
    time.sleep(0.2)
subprocess.run(["scancel", "--signal=USR2", single.job_id], check=True)
print(single.result())

with executor.batch():
    other = executor.submit(pow, 2, 5)
    task = executor.submit(Training(), markers[1])
while not markers[1].exists():
    time.sleep(0.2)
subprocess.run(["scancel", "--signal=USR2", task.job_id], check=True)
print(other.result(), task.result())
