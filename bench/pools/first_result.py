# SPDX-License-Identifier: Apache-2.0
"""Times one task on an empty pool, from the start of the user's command until the task has run, and until its exit."""

import argparse
import contextlib
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

# scale() is Dask's quickest way: adapt() would first wait for its interval.
DASK = """
import time
from dask_jobqueue import SLURMCluster
from distributed import Client
options = {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"}
with SLURMCluster(cores=1, memory="1GiB", scheduler_options=options) as cluster, Client(cluster) as client:
    cluster.scale(1)
    print(client.submit(time.time).result())
"""


@contextlib.contextmanager
def start_testbed(kind: str) -> Iterator[Path]:
    with contextlib.ExitStack() as sockets:
        ports = [str(sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]) for _ in range(3)]
    with tempfile.TemporaryDirectory() as folder:
        command = [str(ROOT / "internal/testing/hoststest/testbed.sh"), kind, folder, *ports]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as servers:
            assert servers.stdout
            while (line := servers.stdout.readline()) != "\n":
                if not line:
                    sys.exit(f"{kind} has not started")
                name, _, value = line.strip().partition("=")
                os.environ[name] = value
            yield Path(folder)


def measure(volley: str, pool: str | None) -> tuple[float, float]:
    """Returns both times in seconds; without a pool, those of Dask."""
    time.sleep(3)  # Slurm's batch_sched_delay would count against whoever comes next
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "job.yaml").write_text("run: date +%s.%N\n")
        on = f"{pool} --worker-arg=--notices=none --worker-arg=--task-user=none"
        command = [volley, "run", "job.yaml", "-o", "name", "--on", on] if pool else [sys.executable, "-c", DASK]
        began = time.time()
        output = subprocess.check_output(command, cwd=folder, timeout=300)
        ended = time.time()
        if pool:
            output = subprocess.check_output([volley, "logs", "1"], cwd=folder)
        return float(output) - began, ended - began


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--volley", default=str(ROOT / "bin/volley"))
    args = parser.parse_args()
    pools = {"SSH, with the copy": "ssh:gpu1", "SSH": "ssh:gpu1", "Slurm": "slurm --join 127.0.0.1", "Dask-jobqueue on Slurm": None}
    rounds = []
    with start_testbed("ssh") as hosts, start_testbed("slurm"):
        for _ in range(args.rounds):
            shutil.rmtree(hosts / "home/.cache", ignore_errors=True)
            rounds.append([measure(args.volley, pool) for pool in pools.values()])
    print("| median (range) | first task has run | command has exited |\n|---|---|---|")
    for name, times in zip(pools, zip(*rounds)):
        print(f"| {name} |", *(f"{statistics.median(t):.1f} s ({min(t):.1f} to {max(t):.1f}) |" for t in zip(*times)))


if __name__ == "__main__":
    main()
