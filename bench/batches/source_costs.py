# SPDX-License-Identifier: Apache-2.0
"""What a large source in S3 costs volley.map_batches, with a model that costs nothing: `make bench-sources`.

Every run is that of a fresh container, without .volley or a cache. The program is VOLLEY_BINARY, or else bin/volley.
Ray and Daft try to reach the internet, so this runs only in a network namespace that has nothing but loopback.
"""

import argparse
import contextlib
import fnmatch
import math
import os
import re
import signal
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

import contestants
import fake_s3
import psutil
import pyarrow as pa
import pyarrow.parquet as pq
import source_contestants
from batch_times import RUNNERS, kill_processes

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "project"))

import user_project

PEERS = ["daft", "ray"]
ALL_OBJECTS = "s3://objects/**/*.jpg"
ALL_SHARDS = "s3://shards/*.tar"
ALL_PARQUET = "s3://parquet/*.parquet"
POLL_SECONDS = 0.2
# An interrupted script has so long to clean up.
STOP_SECONDS = 10


class Run(NamedTuple):
    seconds: float
    first_batch_seconds: float  # infinite if there was none
    volley_mib: float
    traffic: fake_s3.Traffic


class Script:
    """A contestant's process, and those that it starts."""

    def __init__(self, process: psutil.Popen, volley: str) -> None:
        self.process = process
        self.volley = volley
        self.descendants: set[psutil.Process] = set()
        self.volley_mib = 0.0  # the peak of the largest process of the program

    def watch(self) -> None:
        """The peak is asked for while a process lives: that in rusage would include its parent's memory from before the exec."""
        with contextlib.suppress(psutil.Error):
            self.descendants.update(self.process.children(recursive=True))
        for process in self.descendants:
            with contextlib.suppress(psutil.Error, OSError):
                if process.exe() == self.volley:
                    for kib in re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
                        self.volley_mib = max(self.volley_mib, int(kib) / 1024)

    def stop(self) -> None:
        self.watch()
        try:
            with contextlib.suppress(psutil.NoSuchProcess, psutil.TimeoutExpired):
                self.process.send_signal(signal.SIGINT)
                self.process.wait(STOP_SECONDS)
        finally:
            self.watch()
            kill_processes([self.process, *self.descendants])


class Bench:
    """A project whose scripts use the stand-in."""

    def __init__(self, project: user_project.Project, s3: fake_s3.Server) -> None:
        self.project = project
        self.s3 = s3
        self.volley = os.path.realpath(project.env["VOLLEY_BINARY"])
        self.env = {name: value for name, value in project.env.items() if not name.startswith("AWS_")}
        self.env.update(
            VOLLEY_BINARY=self.volley,
            AWS_ENDPOINT_URL=s3.endpoint,
            AWS_REGION="us-east-1",
            AWS_ACCESS_KEY_ID="made-up",
            AWS_SECRET_ACCESS_KEY="made-up",
            AWS_CONFIG_FILE=os.devnull,
            AWS_SHARED_CREDENTIALS_FILE=os.devnull,
            AWS_EC2_METADATA_DISABLED="true",
            DO_NOT_TRACK="1",
            DAFT_PROGRESS_BAR="0",
        )

    def run(self, *arguments: str, patience: float | None = None) -> Run:
        """Run a contestant to its end. With `patience`, stop it at its first batch or after so many seconds."""
        self.project.forget_runs()
        traffic = fake_s3.Traffic()
        self.s3.traffic = traffic
        command = [self.project.python, "source_contestants.py", *arguments]
        with tempfile.TemporaryDirectory() as home, tempfile.TemporaryFile("w+") as log:
            began = time.monotonic()
            process = psutil.Popen(command, cwd=self.project.folder, env=self.env | {"HOME": home}, stdout=log, stderr=log)
            script = Script(process, self.volley)
            try:
                while process.poll() is None:
                    if patience and (traffic.first_batch or time.monotonic() - began > patience):
                        break
                    script.watch()
                    time.sleep(POLL_SECONDS)
                run = Run(time.monotonic() - began, (traffic.first_batch or math.inf) - began, script.volley_mib, traffic)
                if process.returncode:
                    log.seek(0)
                    sys.exit(f"{log.read()}{' '.join(arguments)} has failed")
                if patience and not traffic.first_batch:  # so that a script that is stuck can be told from a slow one
                    log.seek(0)
                    print(f"{log.read()}{arguments[0]} has not begun; its requests: {dict(traffic.requests)}", file=sys.stderr)
                return run
            finally:
                script.stop()

    def forget_table(self) -> None:
        self.s3.tables = fake_s3.Tables()

    def check_table(self, records: int) -> None:
        parts = fnmatch.filter(self.s3.tables.keys, f"{source_contestants.TABLE}/part-*.parquet")
        rows = sum(pq.read_metadata(pa.BufferReader(self.s3.tables.bodies[key])).num_rows for key in parts)
        if rows != records:
            sys.exit(f"the table has {rows:,} rows for {records:,} records")


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|", flush=True)


def print_head(*titles: str) -> None:
    print()
    print_row(*titles)
    print("|---|" + "--:|" * (len(titles) - 1))


def time_starts(bench: Bench, source: str, runners: list[str], rounds: int, patience: float) -> dict[str, str]:
    """Return the median for each runner, as a cell. They take turns, and one that did not begin in its first round has no more."""
    times: dict[str, list[float]] = {name: [] for name in runners}
    for name in runners * rounds:
        if times[name] != [math.inf]:
            bench.forget_table()
            times[name].append(bench.run(name, source, patience=patience).first_batch_seconds)
    medians = {name: statistics.median(seconds) for name, seconds in times.items()}
    return {name: f"{median:.1f}" if median < math.inf else f"not begun after {patience:g}" for name, median in medians.items()}


def measure_start(bench: Bench, args: argparse.Namespace) -> None:
    columns = ["volley", *args.peers]

    def print_starts(title: str, source: str, runners: list[str]) -> None:
        cells = time_starts(bench, source, runners, args.rounds, args.patience)
        print_row(title, *(cells.get(name, "") for name in columns))

    print_head(f"seconds to the first batch, median of {args.rounds}", *(RUNNERS[name] for name in columns))
    for objects in args.objects:
        bench.s3.objects.count = objects
        print_starts(f"{objects:,} loose objects", ALL_OBJECTS, columns if objects <= args.peers_up_to else ["volley"])
    shards = bench.s3.shards
    for samples in args.samples:
        shards.count = math.ceil(samples / shards.samples)
        print_starts(f"{shards.count * shards.samples:,} samples in {shards.count:,} shards", ALL_SHARDS, ["volley"])
    for files in args.parquet_files:
        bench.s3.parquet.count = files
        print_starts(f"{files * fake_s3.PARQUET_ROWS:,} rows in {files:,} Parquet files", ALL_PARQUET, ["volley"])


def measure_shards(bench: Bench, args: argparse.Namespace) -> None:
    shards = bench.s3.shards
    count = math.ceil(args.samples / shards.samples)
    title = f"{count * shards.samples:,} samples in {count:,} shards"
    print_head(title, "seconds", "memory of `volley`, MiB", "shards read", "bytes read ÷ size of all shards")
    for name, total in (("first run", count), ("one new shard, fresh container", count + 1)):
        shards.count = total
        run = bench.run("volley", ALL_SHARDS)
        bench.check_table(total * shards.samples)
        read = run.traffic.shard_bytes
        print_row(name, f"{run.seconds:.1f}", f"{run.volley_mib:,.0f}", f"{len(read):,}", f"{read.total() / (total * shards.size(0)):.3f}")


def measure_later_runs(bench: Bench, args: argparse.Namespace) -> None:
    """The model gets only the names, so that a table of this size can be made."""
    print_head("seconds", "whole first run", "whole run with nothing new", "first batch after an edit", "memory of `volley`, MiB")
    for objects in args.objects:
        bench.forget_table()
        bench.s3.objects.count = objects
        runs = [bench.run("volley", ALL_OBJECTS, "--names") for _ in range(2)]
        bench.check_table(objects)
        edited = bench.run("volley", ALL_OBJECTS, "--names", "--edited", patience=args.patience)
        seconds = [*(run.seconds for run in runs), edited.first_batch_seconds]
        print_row(f"{objects:,} loose objects", *(f"{value:.1f}" for value in seconds), f"{max(run.volley_mib for run in runs):,.0f}")


def count_daily_requests(bench: Bench, days: int, add: bool) -> list[int]:
    """Return the requests to the table from day 1 on. Day 0 makes the table, and each day brings a folder of objects."""
    bench.forget_table()
    requests = []
    for day in range(days + 1):
        bench.s3.objects.count = (day + 1) * fake_s3.FOLDER_OBJECTS
        arguments = [f"s3://objects/{day:06}/*.jpg", "--add"] if add else [ALL_OBJECTS]
        requests.append(bench.run("volley", *arguments).traffic.requests["tables"])
        bench.check_table(bench.s3.objects.count)
    return requests[1:]


def measure_days(bench: Bench, args: argparse.Namespace) -> None:
    title = f"requests to the table, with {fake_s3.FOLDER_OBJECTS:,} new objects a day"
    print_head(title, "day 1", f"day {args.days}", f"day {args.days} ÷ day 1", "median day", "worst day")
    for name, add in (("the whole source", False), ("the day's objects, `add=True`", True)):
        requests = count_daily_requests(bench, args.days, add)
        print_row(name, requests[0], requests[-1], f"{requests[-1] / requests[0]:.2f}", statistics.median_low(requests), max(requests))


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError(text)
    return int(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    commands = parser.add_subparsers(required=True)

    def add_command(name: str, purpose: str) -> argparse.ArgumentParser:
        command = commands.add_parser(name, help=purpose, description=purpose, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
        command.add_argument("--latency", type=float, default=0.03, help="seconds that S3 takes for each answer")
        command.add_argument("--shard-samples", type=positive, default=10_000, help="samples of 1 KiB in a shard")
        return command

    start = add_command("start", "the time from a script's start to its first batch, beside Daft and Ray Data")
    start.add_argument("--objects", type=positive, nargs="*", default=[10**5, 10**6, 10**8], help="sizes of sources of loose objects")
    start.add_argument("--samples", type=positive, nargs="*", default=[10**5, 10**8], help="sizes of sources in tar shards")
    start.add_argument("--parquet-files", type=positive, nargs="*", default=[100, 10_000], help="sizes of sources of Parquet")
    start.add_argument("--rounds", type=positive, default=3, help="runs for each median")
    start.add_argument("--peers", nargs="*", choices=PEERS, default=PEERS, help="who runs beside Volley")
    start.add_argument("--peers-up-to", type=positive, default=10**6, help="the most objects that peers get")
    start.add_argument("--patience", type=positive, default=120, help="seconds after which a script that has not begun is stopped")
    start.set_defaults(measure=measure_start)

    shards = add_command("shards", "a whole run over tar shards, and one with a new shard; client, coordinator and worker are one process")
    shards.add_argument("--samples", type=positive, default=10**7, help="the size of the source")
    shards.set_defaults(measure=measure_shards)

    later = add_command("later", "runs over loose objects whose table has rows, each in a fresh container")
    later.add_argument("--objects", type=positive, nargs="*", default=[10**5, 10**6, 10**7], help="sizes of the source")
    later.add_argument("--patience", type=positive, default=120, help="seconds after which a script that has not begun is stopped")
    later.set_defaults(measure=measure_later_runs)

    days = add_command("days", "how the requests to a table grow with its age")
    days.add_argument("--days", type=positive, default=100, help="runs after the first")
    days.set_defaults(measure=measure_days)

    args = parser.parse_args()
    if [name for name, card in psutil.net_if_stats().items() if card.isup] != ["lo"]:
        parser.error("this is no network namespace with only loopback: use `make bench-sources`")
    return args


def main() -> None:
    args = parse_arguments()
    sources = user_project.read_sources(source_contestants.__file__, contestants.__file__)
    with user_project.create(sources) as project, fake_s3.serve(args.latency, args.shard_samples) as s3:
        args.measure(Bench(project, s3), args)


if __name__ == "__main__":
    main()
