# SPDX-License-Identifier: Apache-2.0
"""Embeddings of 768 floats to Parquet on a local S3 server: `make bench-tables`.

"map" is all of `volley run` without `results`, and "table" the same with it. "dask" does the same work on a
cluster that already runs, and each of its tasks writes a part. pyarrow reads each table back.
"""

import argparse
import contextlib
import json
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import distributed
import model
import psutil
import pyarrow as pa
import pyarrow.dataset
import pyarrow.fs
import pyarrow.parquet

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "project"))

import user_project

ROWS_PER_TASK = 1000


@contextlib.contextmanager
def s3_server(folder: pathlib.Path) -> Iterator[None]:
    """Serves the bucket `bench`, and points the AWS variables at it."""
    tool = ["go", "tool", "-modfile=internal/tools/s3/go.mod", "-n", "versitygw"]
    program = subprocess.check_output(tool, text=True).strip()
    (folder / "bench").mkdir(parents=True)
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    os.environ.pop("AWS_SESSION_TOKEN", None)
    os.environ.update(AWS_ACCESS_KEY_ID="bench", AWS_SECRET_ACCESS_KEY="made-up", AWS_REGION="us-east-1")
    os.environ.update(AWS_ENDPOINT_URL_S3=f"http://127.0.0.1:{port}", AWS_EC2_METADATA_DISABLED="true")
    flags = ["--access", "bench", "--secret", "made-up", "--port", f"127.0.0.1:{port}", "--quiet"]
    with subprocess.Popen([program, *flags, "posix", str(folder)], stdout=subprocess.DEVNULL) as server:
        try:
            while server.poll() is None and not psutil.Process(server.pid).net_connections():
                time.sleep(0.05)
            yield
        finally:
            server.kill()


def s3() -> Any:
    return pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL_S3"], region="us-east-1")


def run_volley(args: argparse.Namespace, project: user_project.Project, has_table: bool) -> tuple[float, str]:
    """Returns the seconds, and what the processes of volley have used."""
    project.forget_runs()
    folder = project.folder
    (folder / "ids.jsonl").write_text("".join(json.dumps({"id": i}) + "\n" for i in range(args.rows)))
    job = {
        "command": [str(project.python), "model.py", str(args.layers)],
        "map": {"over": "ids.jsonl", "serve": True, "shard": {"rows": ROWS_PER_TASK}},
    }
    if has_table:
        job["results"] = {"to": "s3://bench/table"}
    (folder / "embed.yaml").write_text(json.dumps(job))
    peak: dict[str, int] = {}
    cpu: dict[str, float] = {}
    began = time.monotonic()
    run = psutil.Popen([args.volley, "run", "-j", str(args.slots), "embed.yaml"], cwd=folder, env=project.env, stdout=sys.stderr)
    while run.poll() is None:
        with contextlib.suppress(psutil.Error):
            writers = [("writer", p) for p in run.children(recursive=True) if "companion" in p.cmdline()]
            for name, process in [("volley run", run), *writers]:
                peak[name] = max(peak.get(name, 0), process.memory_info().rss)
                cpu[name] = sum(process.cpu_times()[:2])
        time.sleep(0.2)
    if run.returncode != 0:
        raise SystemExit(f"volley run: exit {run.returncode}")
    return time.monotonic() - began, "; ".join(f"{n}: {peak[n] >> 20} MiB, {cpu[n]:.1f} s of CPU" for n in peak)


def write_part(ids: range, layers: int) -> None:
    vectors = pa.FixedSizeListArray.from_arrays(model.embed(list(ids), layers).ravel(), model.WIDTH)
    table = pa.table({"id": ids, "embedding": vectors})
    pyarrow.parquet.write_table(table, f"bench/dask/{ids.start}.parquet", filesystem=s3(), compression="zstd")


def run_dask(args: argparse.Namespace) -> tuple[float, str]:
    parts = [range(args.rows)[i : i + ROWS_PER_TASK] for i in range(0, args.rows, ROWS_PER_TASK)]
    with distributed.Client(n_workers=args.slots, threads_per_worker=1, dashboard_address=None) as client:
        began = time.monotonic()
        client.gather(client.map(write_part, parts, layers=args.layers))
        return time.monotonic() - began, ""


def check_table(name: str, rows: int) -> str:
    table = pyarrow.dataset.dataset(f"bench/{name}", filesystem=s3())
    ids: list[int] = []
    for part in table.get_fragments():
        columns = part.to_table()
        ids += columns["id"].to_pylist()
        if len(columns["embedding"].combine_chunks().flatten().drop_null()) != len(columns) * model.WIDTH:
            raise SystemExit(f"{part.path} lacks values")
    if sorted(ids) != list(range(rows)):
        raise SystemExit(f"{name} does not have each record once")
    return f"{len(table.files)} parts of {table.schema.field('embedding').type}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--volley", type=os.path.abspath, default="bin/volley")
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--layers", type=int, default=24, help="of 768 by 768 weights; 0: no model")
    parser.add_argument("--slots", type=int, default=os.cpu_count())
    parser.add_argument("contestants", nargs="*", default=["map", "table", "dask"])
    args = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        s3_server(pathlib.Path(folder, "s3")),
        user_project.create(user_project.read_sources(model.__file__)) as project,
    ):
        for name in args.contestants:
            seconds, usage = run_dask(args) if name == "dask" else run_volley(args, project, has_table=name == "table")
            table = "" if name == "map" else check_table(name, args.rows)
            print(f"{name:6}{seconds:6.1f} s {args.rows / seconds:6.0f} rows/s  {usage}  {table}", flush=True)


if __name__ == "__main__":
    main()
