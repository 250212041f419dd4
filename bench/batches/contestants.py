# SPDX-License-Identifier: Apache-2.0
"""One run of batch_times.py: `contestants.py NAME KIND` reads the folder `input` and writes the folder `output`.

Each contestant imports only what its user would.
"""

import os
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np

BATCH_ROWS = {"embeddings": 256, "masks": 16, "labels": 256, "files": 256}
HEIGHTS = (np.add.outer(np.arange(256), np.arange(256)) // 2).astype("u1").ravel()
FILES_IN_A_PART = 10_000


def predict(kind: str, ids: Any) -> Any:
    """A model that costs next to nothing, so that mostly the runner is measured. An embedding is random, but begins with its id."""
    if kind == "embeddings":
        values = np.random.default_rng().standard_normal((len(ids), 384), "f4")
        values[:, 0] = ids
        return values
    if kind == "masks":
        return np.less.outer(ids.astype("u1"), HEIGHTS).view("u1")
    return ids[:, None] % 1000


def predict_lists(kind: str, ids: Any) -> Any:
    import pyarrow as pa

    values = predict(kind, ids)
    return pa.FixedSizeListArray.from_arrays(values.reshape(-1), values.shape[1])


def decode_ids(contents: Iterable[bytes]) -> Any:
    """A file begins with its id."""
    return np.array([int(content[:9]) for content in contents])


def label_contents(contents: Iterable[bytes]) -> dict[str, Any]:
    ids = decode_ids(contents)
    return {"id": ids, "value": predict("files", ids)}


def convert_table(kind: str, path: Path) -> None:
    import pyarrow as pa
    import pyarrow.parquet as pq

    table = pq.read_table(path)
    values = pa.chunked_array(predict_lists(kind, batch["id"].to_numpy()) for batch in table.to_batches(BATCH_ROWS[kind]))
    pq.write_table(table.append_column("value", values), Path("output", path.name), use_dictionary=kind != "embeddings")


def read_file(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read()


def convert_files(paths: list[str], part: int) -> None:
    import pyarrow as pa
    import pyarrow.parquet as pq

    batches = []
    size = BATCH_ROWS["files"]
    for first in range(0, len(paths), size):
        ids = decode_ids(map(read_file, paths[first : first + size]))
        batches.append(pa.record_batch({"file": paths[first : first + size], "id": ids, "value": predict_lists("files", ids)}))
    pq.write_table(pa.Table.from_batches(batches), f"output/{part}.parquet")


def run_pool(kind: str) -> None:
    import glob
    from concurrent.futures import ProcessPoolExecutor

    import pyarrow.parquet  # noqa: F401  # once, before the fork

    os.mkdir("output")
    with ProcessPoolExecutor() as pool:
        if kind == "files":
            paths = glob.glob("input/*/*.txt")
            calls = [pool.submit(convert_files, paths[at : at + FILES_IN_A_PART], at) for at in range(0, len(paths), FILES_IN_A_PART)]
        else:
            calls = [pool.submit(convert_table, kind, path) for path in Path("input").iterdir()]
        for call in calls:
            call.result()


def run_daft(kind: str) -> None:
    import daft

    if kind == "files":
        decode = daft.func.batch(return_dtype=daft.DataType.int64(), batch_size=BATCH_ROWS[kind])(lambda files: decode_ids(files.to_pylist()))
        frame = daft.from_glob_path("input/*/*.txt").select("path", decode(daft.col("path").download()).alias("id"))
    else:
        frame = daft.read_parquet("input")

    def predict_series(ids: Any) -> Any:
        return predict_lists(kind, ids.to_arrow().to_numpy())

    value_type = daft.DataType.from_arrow_type(predict_lists(kind, np.arange(1)).type)
    function = daft.func.batch(return_dtype=value_type, batch_size=BATCH_ROWS[kind])(predict_series)
    frame.with_column("value", function(daft.col("id"))).write_parquet("output")


def start_ray(home: str) -> Any:
    """Return the module `ray`, with a cluster that keeps its files in `home`."""
    # Without this file in its home, Ray asks the metadata services of three clouds, even if statistics are off.
    Path(home, "ray_bootstrap_config.yaml").write_text("{}")
    os.environ.update(HOME=home, RAY_USAGE_STATS_ENABLED="0", RAY_DATA_DISABLE_PROGRESS_BARS="1")
    import ray

    ray.init(include_dashboard=False, logging_level="error", _node_ip_address="127.0.0.1", _temp_dir=home)
    return ray


def run_ray(kind: str) -> None:
    def add_values(table: Any) -> Any:
        if kind == "files":
            table = table.select(["path"]).append_column("id", [decode_ids(table["bytes"].to_pylist())])
        return table.append_column("value", predict_lists(kind, table["id"].to_numpy()))

    with tempfile.TemporaryDirectory() as home:
        ray = start_ray(home)
        source = os.path.abspath("input")
        data = ray.data.read_binary_files(source, include_paths=True) if kind == "files" else ray.data.read_parquet(source)
        labelled = data.map_batches(add_values, batch_size=BATCH_ROWS[kind], batch_format="pyarrow")
        labelled.write_parquet(os.path.abspath("output"), use_dictionary=kind != "embeddings")
        ray.shutdown()


def run_volley(kind: str) -> None:
    import volley

    if kind == "files":
        volley.map_batches(lambda batch: label_contents(batch["bytes"]), "input/*/*.txt", batch=BATCH_ROWS[kind], to="output")
    else:
        volley.map_batches(lambda batch: {"value": predict(kind, batch["id"])}, "input", batch=BATCH_ROWS[kind], to="output")


def decode_slowly(batch: Any) -> Any:
    time.sleep(len(batch["id"]) / 1500)
    return batch["id"]


class SleepingGPU:
    """Does 3,000 rows a second, and notes when it was loaded and busy."""

    def __init__(self, kind: str) -> None:
        time.sleep(2)
        self.kind, self.loaded = kind, time.time()

    def __call__(self, ids: Any) -> dict[str, Any]:
        began = time.time()
        time.sleep(len(ids) / 3000)
        values = predict(self.kind, ids)
        times = {"loaded": self.loaded, "began": began, "ended": time.time()}
        return {"value": values} | {name: np.full(len(ids), at) for name, at in times.items()}


def run_gpu(kind: str) -> None:
    import volley

    volley.map_batches(SleepingGPU, "input", init=(kind,), prepare=decode_slowly, concurrency=1, to="output")


if __name__ == "__main__":
    {"pool": run_pool, "daft": run_daft, "ray": run_ray, "volley": run_volley, "gpu": run_gpu}[sys.argv[1]](sys.argv[2])
