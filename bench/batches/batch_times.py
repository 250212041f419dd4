# SPDX-License-Identifier: Apache-2.0
"""What volley.map_batches costs beside its model: `make bench-batches`. Every table is read back and checked.

rows  wall time, CPU, memory and disk of whole scripts, beside a process pool, Daft and Ray Data
gpu   how much of its time a simulated GPU is busy, if decoding takes twice as long as the model
plan  a first run, a second one, one with a changed record, two with shuffled records, and what they cost a separate coordinator

Ray and Daft try to reach the internet, so this runs only in a network namespace that has nothing but loopback.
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

RUNNERS = {"volley": "`volley.map_batches`", "pool": "a process pool with pyarrow", "daft": "Daft", "ray": "Ray Data"}
# The rows in a file of the input. For files, those in a folder.
FILE_ROWS = {"embeddings": 10_000, "masks": 500, "labels": 100_000, "files": 1000}
USUAL_ROWS = {"embeddings": [200_000, 1_000_000], "masks": [30_000], "labels": [1_000_000], "files": [200_000]}
GPU_ROWS = 30_000
# Ray Data is stopped after so many seconds, which it exceeds with many small files.
RAY_SECONDS = 300


def write_small_files(rows: int) -> None:
    for number in range(rows):
        path = Path(f"input/{number // FILE_ROWS['files']:04}/{number:09}.txt")
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"{number:09}" + " a line of a short document\n" * 36)


def write_tables(kind: str, rows: int) -> None:
    for first in range(0, rows, FILE_ROWS[kind]):
        ids = range(first, min(first + FILE_ROWS[kind], rows))
        captions = [f"photo number {n}, with a caption of the length that is usual in a crawl of the web" for n in ids]
        pq.write_table(pa.table({"id": ids, "caption": captions}), f"input/{first:09}.parquet")


def write_input(kind: str, rows: int) -> None:
    shutil.rmtree("input", ignore_errors=True)
    os.mkdir("input")
    if kind == "files":
        write_small_files(rows)
    else:
        write_tables(kind, rows)


def shuffle_input(kind: str) -> None:
    table = pq.read_table("input")
    table = table.take(np.random.default_rng().permutation(len(table)))
    for number, path in enumerate(sorted(Path("input").iterdir())):
        pq.write_table(table.slice(number * FILE_ROWS[kind], FILE_ROWS[kind]), path)


def check_output(kind: str, rows: int) -> None:
    seen = np.zeros(rows, int)
    for path in Path("output").glob("*.parquet"):
        for batch in pq.ParquetFile(path).iter_batches(1024, columns=["id", "value"]):
            ids = batch["id"].to_numpy()
            np.add.at(seen, ids, 1)
            wanted = contestants.predict(kind, ids)
            values = batch["value"].flatten().to_numpy().reshape(wanted.shape)
            checked = slice(1) if kind == "embeddings" else slice(None)
            if not np.array_equal(values[:, checked], wanted[:, checked]):
                sys.exit(f"{path} has wrong values")
    if (seen != 1).any():
        sys.exit("the table does not have each record once")


def kill_processes(processes: list[psutil.Process]) -> None:
    for process in processes:
        with contextlib.suppress(psutil.Error):
            process.kill()
    psutil.wait_procs(processes, timeout=30)


def time_script(name: str, kind: str) -> tuple[float, float, float]:
    """Return the seconds, the CPU seconds, and the most MiB that all its processes had at once.

    Ray does not wait for all its processes, and then the kernel's sum lacks them. So each is also asked while it lives.
    """
    began = os.times()
    peak = 0
    last_seen: dict[psutil.Process, float] = {}
    log = Path("../script.log")
    with log.open("w") as output:
        script = psutil.Popen(["python", "contestants.py", name, kind], stdout=output, stderr=output)
    while script.poll() is None:
        memory = 0
        with contextlib.suppress(psutil.Error):
            for process in [script, *script.children(recursive=True)]:
                with contextlib.suppress(psutil.Error):
                    last_seen[process] = sum(process.cpu_times()[:2])
                    memory += process.memory_info().rss
            script.wait(0.2)
        peak = max(peak, memory)
        if name == "ray" and os.times().elapsed - began.elapsed > RAY_SECONDS:
            kill_processes(list(last_seen))
            raise TimeoutError
    ended = os.times()
    if script.returncode:
        sys.exit(f"{log.read_text()}{name} has failed")
    psutil.wait_procs(last_seen, timeout=30)  # or they would slow down the next script
    return ended.elapsed - began.elapsed, max(sum(ended[2:4]) - sum(began[2:4]), sum(last_seen.values())), peak / 2**20


def compare_runners(project: user_project.Project, kind: str, rows: int, rounds: int, runners: list[str]) -> None:
    figures: dict[str, list[tuple[float, ...]]] = {name: [] for name in runners}
    turns = [name for number in range(rounds) for name in runners if name != "ray" or number == 0]  # Ray takes minutes
    for name in turns:
        os.sync()  # so that no script waits for what the one before has left unwritten
        try:
            times = time_script(name, kind)
        except TimeoutError:
            shutil.rmtree("output", ignore_errors=True)
            continue
        check_output(kind, rows)
        disk = sum(path.lstat().st_size for folder in ("output", ".volley") for path in Path(folder).rglob("*"))
        shutil.rmtree("output")
        project.forget_runs()
        figures[name].append((*times, disk / 2**20))
    print(f"\n| {rows:,} {kind} | runs | seconds | CPU seconds | memory, MiB | disk, MiB |\n|---|--:|--:|--:|--:|--:|")
    for name, runs in figures.items():
        if not runs:
            print(f"| {RUNNERS[name]} | 1 | stopped at {RAY_SECONDS} | | | |", flush=True)
            continue
        seconds, cpu, memory, stored = map(statistics.median, zip(*runs))
        print(f"| {RUNNERS[name]} | {len(runs)} | {seconds:.1f} | {cpu:.1f} | {memory:,.0f} | {stored:,.0f} |", flush=True)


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

    for run in ("first run", "second run", "one changed", "shuffled", "reshuffled"):
        if run == "one changed":
            path = min(Path("input").iterdir())
            columns = pq.read_table(path).to_pydict()
            columns["caption"][0] = "another caption"
            pq.write_table(pa.table(columns), path)
        elif run.endswith("shuffled"):
            shuffle_input(kind)
        before = count_work()
        seconds, cpu, memory = time_script("volley", kind)
        micros, read, written = (count_work() - before) / rows
        check_output(kind, rows)
        print(f"{run:12}{seconds:6.1f} s; client {cpu:.1f} CPU s, {memory:.0f} MiB;", end=" ")
        print(f"coordinator for a row: {micros:.2f} µs, {read:.0f} B read, {written:.0f} B written")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("what", nargs="?", choices=["rows", "gpu", "plan"], default="rows")
    parser.add_argument("--kind", choices=FILE_ROWS, help="default: embeddings, and for `rows` files too")
    parser.add_argument("--rows", type=int, help=f"default: {USUAL_ROWS}; {GPU_ROWS} for the GPU")
    parser.add_argument("--rounds", type=int, default=3, help="Ray runs only once")
    parser.add_argument("--only", nargs="+", choices=RUNNERS, default=list(RUNNERS))
    args = parser.parse_args()
    if [name for name, card in psutil.net_if_stats().items() if card.isup] != ["lo"]:
        parser.error("this is no network namespace with only loopback: use `make bench-batches`")
    usual_kinds = ["embeddings", "files"] if args.what == "rows" else ["embeddings"]
    kinds = [args.kind] if args.kind else usual_kinds
    if args.what != "rows" and kinds == ["files"]:
        parser.error(f"`{args.what}` needs a table, not files")
    sources = {".gitignore": ".venv/\n__pycache__/\ninput/\noutput/\n", **user_project.read_sources(contestants.__file__)}
    # A separate coordinator would get a copy of the project's .venv, and that would count as its work on the rows.
    environment = None if args.what == "plan" else Path(sys.prefix)
    with user_project.create(sources, environment=environment) as project, contextlib.chdir(project.folder):
        os.environ.clear()
        os.environ.update(project.env, DO_NOT_TRACK="1", DAFT_PROGRESS_BAR="0")
        if not environment:
            os.environ["PATH"] = os.pathsep.join([os.path.dirname(sys.executable), project.env["PATH"]])
        for kind in kinds:
            sizes = [args.rows] if args.rows else USUAL_ROWS[kind]
            if args.what == "rows":
                for rows in sizes:
                    write_input(kind, rows)
                    compare_runners(project, kind, rows, args.rounds, args.only)
            elif args.what == "gpu":
                write_input(kind, args.rows or GPU_ROWS)
                measure_gpu(kind, args.rows or GPU_ROWS)
            else:
                write_input(kind, sizes[-1])
                with separate_coordinator(project.folder.parent) as coordinator:
                    measure_planning(kind, sizes[-1], coordinator)


if __name__ == "__main__":
    main()
