# SPDX-License-Identifier: Apache-2.0
"""Times one task on an empty pool, from the start of the user's command until the task has run, and until its exit."""

import argparse
import importlib
import os
import shlex
import shutil
import statistics
import subprocess
import sys
import sysconfig
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# scale() is Dask's quickest way: adapt() would first wait for its interval.
DASK = """
import time
from dask_jobqueue import SLURMCluster
from distributed import Client
options = {"interface": "eth0", "dashboard_address": "127.0.0.1:0"}
with SLURMCluster(cores=1, memory="1GiB", scheduler_options=options) as cluster, Client(cluster) as client:
    cluster.scale(1)
    print(client.submit(time.time).result())
"""


def measure(shell: list[str], volley: str, pool: str | None) -> tuple[float, float]:
    """Returns both times in seconds; without a pool, those of Dask. The shell runs in a folder on the user's machine."""
    if pool:
        command = [volley, "run", "job.yaml", "-o", "name", "--on", f"{pool} --worker-arg=--notices=none"]
    else:
        command = ["env", "PYTHONPATH=/home/packages", "python3", "-c", DASK]
    script = f"""cd "$(mktemp -d -p .)"; echo 'run: date +%s.%N' > job.yaml
        date +%s.%N; {shlex.join(command)} > .out; date +%s.%N
        {shlex.join([volley, "logs", "1"]) if pool else "cat .out"}"""
    time.sleep(3)  # the end of one job of Slurm would count against the next
    began, ended, ran = map(float, subprocess.check_output([*shell, "sh", "-ec", script], timeout=300).split())
    return ran - began, ended - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--volley", default=str(ROOT / "bin/volley"))
    args = parser.parse_args()
    sys.path.append(str(ROOT / "internal/testing/hoststest"))
    rounds = []
    with importlib.import_module("hosts").Lab() as lab:
        lab.add_host("gpu1")
        lab.add_slurm("login")
        os.environ.update(lab.env)
        login = lab.hosts["login"]
        shutil.copy(args.volley, login.path("/home/volley"))
        shutil.copytree(sysconfig.get_path("purelib"), login.path("/home/packages"))  # Dask, for the system's Python
        by_ssh = (["env", f"--chdir={lab.dir}"], os.path.abspath(args.volley), "ssh:gpu1")
        pools: dict[str, tuple[list[str], str, str | None]] = {
            "SSH, with the copy": by_ssh,
            "SSH": by_ssh,
            "Slurm": (login.enter_as_user(), "/home/volley", "slurm"),
            "Dask-jobqueue on Slurm": (login.enter_as_user(), "", None),
        }
        for _ in range(args.rounds):
            shutil.rmtree(lab.hosts["gpu1"].path("/home/lab/.cache"), ignore_errors=True)
            rounds.append([measure(*pool) for pool in pools.values()])
    print("| median (range) | first task has run | command has exited |\n|---|---|---|")
    for name, times in zip(pools, zip(*rounds)):
        print(f"| {name} |", *(f"{statistics.median(t):.1f} s ({min(t):.1f} to {max(t):.1f}) |" for t in zip(*times)))


if __name__ == "__main__":
    main()
