# SPDX-License-Identifier: Apache-2.0
"""Records a second through a warm program of volley, multiprocessing.Pool and Dask: `make bench-warm`.

All do the same trivial work in Python on texts of 100 bytes, and take turns in each round. Volley's time is
all of `volley run` in a git project: it reads the records from a file, starts its processes, and has every row
in its journal on disk. The pool and Dask are running and have the records in memory when their time begins, and keep the
rows in memory. "pool-files" is a pool that does all that volley does, but syncs its rows only at the end.
"""

import argparse
import dataclasses
import json
import multiprocessing
import os
import pathlib
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

import program

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "project"))

import user_project

Records = list[dict[str, Any]]


@dataclasses.dataclass
class Turn:
    """One run of one contestant. CPU times are seconds; None: not measured."""

    records: int
    seconds: float
    cpu: float | None = None
    cpu_of_programs: float | None = None


def cpu_seconds() -> float:
    """Returns the CPU time of this process and of the children that have ended."""
    usage = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(u.ru_utime + u.ru_stime for u in usage)


def check(rows: int, records: Records) -> None:
    if rows != len(records):
        sys.exit(f"{rows} rows for {len(records)} records")


def write_records(path: pathlib.Path, records: Records) -> None:
    with open(path, "w", encoding="ascii") as file:
        file.writelines(json.dumps(record) + "\n" for record in records)
        file.flush()
        os.fsync(file.fileno())


def run_volley(records: Records, batch: int, args: argparse.Namespace) -> Turn:
    volley = os.path.abspath(args.volley)
    with user_project.create(user_project.read_sources(program.__file__)) as project:
        folder = project.folder
        write_records(folder / "texts.jsonl", records)
        under_way = 16 if batch == 1 else 2
        job = {
            "name": "lengths",
            "command": [str(project.python), "program.py", str(batch), str(under_way), f"{folder}/cpu"],
            "map": {"over": "texts.jsonl", "serve": True},
        }
        (folder / "job.yaml").write_text(json.dumps(job))
        command = [volley, "run", "job.yaml", "-j", str(args.processes)]
        cpu, began = cpu_seconds(), time.perf_counter()
        subprocess.run(command, cwd=folder, env=project.env, check=True, stdout=subprocess.DEVNULL)
        turn = Turn(len(records), time.perf_counter() - began, cpu_seconds() - cpu)
        turn.cpu_of_programs = sum(map(float, (folder / "cpu").read_text().split()))
        table = subprocess.check_output([volley, "results", "lengths", "-o", "jsonl"], cwd=folder, env=project.env)
        check(table.count(b'"length":100'), records)
        return turn


def run_pool(records: Records, batch: int, args: argparse.Namespace) -> Turn:
    cpu = cpu_seconds()
    with multiprocessing.get_context("spawn").Pool(args.processes) as pool:
        pool.map(time.sleep, [0.2] * args.processes, 1)  # until all have started
        began = time.perf_counter()
        rows = pool.map(program.work, records, batch)
        seconds = time.perf_counter() - began
    check(len(rows), records)
    return Turn(len(records), seconds, cpu_seconds() - cpu)


def run_pool_on_files(records: Records, batch: int, args: argparse.Namespace) -> Turn:
    with tempfile.TemporaryDirectory(dir=args.scratch) as name:
        folder = pathlib.Path(name)
        write_records(folder / "texts.jsonl", records)
        cpu, began = cpu_seconds(), time.perf_counter()
        with (
            multiprocessing.get_context("spawn").Pool(args.processes) as pool,
            open(folder / "texts.jsonl", encoding="ascii") as lines,
            open(folder / "rows.jsonl", "w", encoding="ascii") as rows,
        ):
            rows.writelines(pool.imap(program.work_on_line, lines, batch))
            rows.flush()
            os.fsync(rows.fileno())
        return Turn(len(records), time.perf_counter() - began, cpu_seconds() - cpu)


def run_dask(records: Records, batch: int, args: argparse.Namespace) -> Turn:
    import distributed  # type: ignore[import-not-found,unused-ignore]  # only this contestant needs it

    dask: Any = distributed
    records = records[: args.dask_tasks * batch]
    batches = [records[i : i + batch] for i in range(0, len(records), batch)]
    cluster = dask.LocalCluster(
        n_workers=args.processes, threads_per_worker=1, host="127.0.0.1", dashboard_address=None, memory_limit=0
    )
    with cluster, dask.Client(cluster) as client:
        client.gather(client.map(program.work, records[:200], pure=False))
        began = time.perf_counter()
        rows = client.gather(client.map(program.work_on_all, batches, pure=False))
        seconds = time.perf_counter() - began
    check(sum(map(len, rows)), records)
    return Turn(len(records), seconds)


CONTESTANTS: dict[str, Callable[[Records, int, argparse.Namespace], Turn]] = {
    "volley": run_volley,
    "pool": run_pool,
    "pool-files": run_pool_on_files,
    "dask": run_dask,
}


def microseconds(turns: list[Turn], seconds: Callable[[Turn], float | None]) -> str:
    values = [s / t.records * 1e6 for t in turns if (s := seconds(t)) is not None]
    return f"{statistics.median(values):.2f}" if values else ""


def print_rows(batch: int, turns: dict[str, list[Turn]]) -> None:
    rates = {name: statistics.median(t.records / t.seconds for t in some) for name, some in turns.items()}
    for name, some in turns.items():
        ratio = f"{rates[name] / rates['pool']:.2f}" if "pool" in rates else ""
        cpu = microseconds(some, lambda t: t.cpu)
        programs = microseconds(some, lambda t: t.cpu_of_programs)
        print(f"| {batch} | {name} | {some[0].records:,} | {rates[name]:,.0f} | {ratio} | {cpu} | {programs} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--volley", default="bin/volley")
    parser.add_argument("--scratch", default=".bench", help="directory for the data of pool-files")
    parser.add_argument("--only", nargs="+", choices=CONTESTANTS, default=list(CONTESTANTS))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--processes", type=int, default=2)
    parser.add_argument("--single", type=int, default=200_000, help="records that go one by one")
    parser.add_argument("--batched", type=int, default=2_000_000, help="records that go in batches of 256")
    parser.add_argument("--dask-tasks", type=int, default=2000, help="Dask gets at most so many batches")
    args = parser.parse_args()
    print("| batch | | records | records a second | of the pool's | CPU µs a record | of which the programs |")
    print("|---|---|---|---|---|---|---|")
    for batch, count in ((1, args.single), (256, args.batched)):
        records = [{"text": f"{i:0100}"} for i in range(count)]
        turns: dict[str, list[Turn]] = {name: [] for name in args.only if records}
        for _ in range(args.rounds):
            for name, some in turns.items():
                some.append(CONTESTANTS[name](records, batch, args))
        print_rows(batch, turns)


if __name__ == "__main__":
    main()
