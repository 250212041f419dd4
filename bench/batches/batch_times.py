# SPDX-License-Identifier: Apache-2.0
"""What volley.map_batches costs beside its model: `make bench-batches`. Every table is read back and checked.

rows  wall time, CPU, memory and disk of whole scripts, beside a process pool and Daft
gpu   how much of its time a simulated GPU is busy, if decoding takes twice as long as the model
plan  a first run, a second one and one with a changed record, and what they cost a separate coordinator
"""

import argparse
import contextlib
import os
import shutil
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import contestants
import numpy as np
import psutil
import pyarrow as pa
import pyarrow.parquet as pq

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import user_project

FILE_ROWS = {"embeddings": 10_000, "masks": 500, "labels": 100_000}


def write_input(kind: str, rows: int) -> None:
    os.mkdir("input")
    for first in range(0, rows, FILE_ROWS[kind]):
        ids = range(first, min(first + FILE_ROWS[kind], rows))
        captions = [f"photo number {n}, with a caption of the length that is usual in a crawl of the web" for n in ids]
        pq.write_table(pa.table({"id": ids, "caption": captions}), f"input/{first:09}.parquet")


def check_output(kind: str, rows: int) -> None:
    seen = np.zeros(rows, int)
    for path in Path("output").glob("*.parquet"):
        for batch in pq.ParquetFile(path).iter_batches(1024, columns=["id", "value"]):
            ids = batch["id"].to_numpy()
            np.add.at(seen, ids, 1)
            if not np.array_equal(batch["value"].flatten(), contestants.predict(kind, ids).ravel()):
                sys.exit(f"{path} has wrong values")
    if (seen != 1).any():
        sys.exit("the table does not have each record once")


def time_script(name: str, kind: str) -> tuple[float, float, float]:
    """Return the seconds, the CPU seconds, and the most MiB that all its processes had at once."""
    began, peak = os.times(), 0
    script = psutil.Popen(["python", "contestants.py", name, kind])
    while script.poll() is None:
        with contextlib.suppress(psutil.Error):
            peak = max(peak, sum(process.memory_info().rss for process in [script, *script.children(recursive=True)]))
            script.wait(0.2)
    if script.returncode:
        sys.exit(f"{name} has failed")
    ended = os.times()
    return ended.elapsed - began.elapsed, sum(ended[2:4]) - sum(began[2:4]), peak / 2**20


def compare_runners(project: user_project.Project, kind: str, rows: int, rounds: int) -> None:
    figures: dict[str, list[tuple[float, ...]]] = {"pool": [], "daft": [], "volley": []}
    for name in [*figures] * rounds:
        times = time_script(name, kind)
        check_output(kind, rows)
        disk = sum(path.lstat().st_size for folder in ("output", ".volley") for path in Path(folder).rglob("*"))
        shutil.rmtree("output")
        project.forget_runs()
        figures[name].append((*times, disk / 2**20))
    print(f"{rows:,} {kind}, median of {rounds}\n{'seconds':>18}{'CPU s':>10}{'MiB':>10}{'disk MiB':>10}")
    for name, runs in figures.items():
        print(f"{name:8}" + "".join(f"{statistics.median(column):10.1f}" for column in zip(*runs)))


def measure_gpu(kind: str, rows: int) -> None:
    time_script("gpu", kind)
    check_output(kind, rows)
    loaded, began, ended = (np.unique(column) for column in pq.read_table("output", columns=["loaded", "began", "ended"]).columns)
    print(f"{len(began)} batches; busy {(ended - began).sum() / (ended[-1] - loaded[0]):.1%} from the model's load to its last batch")


@contextlib.contextmanager
def separate_coordinator(folder: Path) -> Iterator[psutil.Process]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = os.environ["VOLLEY_ADDR"] = f"127.0.0.1:{probe.getsockname()[1]}"
    volley = os.environ["VOLLEY_BINARY"]
    with contextlib.ExitStack() as cleanup:

        def start(role: str, *flags: str) -> psutil.Process:
            process = cleanup.enter_context(psutil.Popen([volley, role, f"--data={folder}/{role}", *flags], stderr=subprocess.DEVNULL))
            cleanup.callback(process.terminate)
            time.sleep(2)  # so that its start is not measured
            return process

        coordinator = start("coordinator", f"--listen={address}", "--http=off")
        start("worker", "--notices=none", "--http=off", "--task-user=none")
        yield coordinator


def measure_planning(kind: str, rows: int, coordinator: psutil.Process) -> None:
    def count_work() -> np.ndarray:
        io = coordinator.io_counters()
        return np.array([sum(coordinator.cpu_times()[:2]) * 1e6, io.read_chars, io.write_bytes])

    for run in ("first run", "second run", "one changed"):
        if run == "one changed":
            path = min(Path("input").iterdir())
            columns = pq.read_table(path).to_pydict()
            columns["caption"][0] = "another caption"
            pq.write_table(pa.table(columns), path)
        before = count_work()
        seconds, cpu, memory = time_script("volley", kind)
        micros, read, written = (count_work() - before) / rows
        check_output(kind, rows)
        print(f"{run:12}{seconds:6.1f} s; client {cpu:.1f} CPU s, {memory:.0f} MiB;", end=" ")
        print(f"coordinator for a row: {micros:.2f} µs, {read:.0f} B read, {written:.0f} B written")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="?", choices=["rows", "gpu", "plan"], default="rows")
    parser.add_argument("--kind", choices=FILE_ROWS, default="embeddings")
    parser.add_argument("--rows", type=int, help="default: a million; 30,000 for masks and for the GPU")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    rows = args.rows or (30_000 if args.what == "gpu" or args.kind == "masks" else 1_000_000)
    sources = {".gitignore": ".venv/\n__pycache__/\ninput/\noutput/\n", **user_project.read_sources(contestants.__file__)}
    # A separate coordinator would get a copy of the project's .venv, and that would count as its work on the rows.
    environment = None if args.what == "plan" else Path(sys.prefix)
    with user_project.create(sources, environment=environment) as project, contextlib.chdir(project.folder):
        os.environ.clear()
        os.environ.update(project.env, DO_NOT_TRACK="1", DAFT_PROGRESS_BAR="0")
        if not environment:
            os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), project.env["PATH"]])
        write_input(args.kind, rows)
        if args.what == "rows":
            compare_runners(project, args.kind, rows, args.rounds)
        elif args.what == "gpu":
            measure_gpu(args.kind, rows)
        else:
            with separate_coordinator(project.folder.parent) as coordinator:
                measure_planning(args.kind, rows, coordinator)


if __name__ == "__main__":
    main()
