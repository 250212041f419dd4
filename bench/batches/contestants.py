# SPDX-License-Identifier: Apache-2.0
"""One run of batch_times.py: `contestants.py NAME KIND` reads the folder `input` and writes the folder `output`."""

import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

BATCH_ROWS = {"embeddings": 256, "masks": 16, "labels": 256}
DIRECTION = np.sin(np.arange(768, dtype="f4"))
HEIGHTS = (np.add.outer(np.arange(256), np.arange(256)) // 2).astype("u1").ravel()


def predict(kind: str, ids: Any) -> Any:
    """A model that costs next to nothing, so that only the runner is measured."""
    if kind == "embeddings":
        return np.outer(np.sqrt(ids + 1, dtype="f4"), DIRECTION)
    if kind == "masks":
        return np.less.outer(ids.astype("u1"), HEIGHTS).view("u1")
    return ids[:, None] % 1000


def predict_lists(kind: str, ids: Any) -> Any:
    values = predict(kind, ids.to_numpy())
    return pa.FixedSizeListArray.from_arrays(values.reshape(-1), values.shape[1])


def convert_file(kind: str, path: Path) -> None:
    table = pq.read_table(path)
    values = pa.chunked_array(predict_lists(kind, batch["id"]) for batch in table.to_batches(BATCH_ROWS[kind]))
    pq.write_table(table.append_column("value", values), Path("output", path.name), use_dictionary=kind != "embeddings")


def run_pool(kind: str) -> None:
    os.mkdir("output")
    with ProcessPoolExecutor() as pool:
        for call in [pool.submit(convert_file, kind, path) for path in Path("input").iterdir()]:
            call.result()


def run_daft(kind: str) -> None:
    import daft

    def predict_series(ids: Any) -> Any:
        return predict_lists(kind, ids.to_arrow())

    value_type = daft.DataType.from_arrow_type(predict_lists(kind, pa.array([0])).type)
    function = daft.func.batch(return_dtype=value_type, batch_size=BATCH_ROWS[kind])(predict_series)
    daft.read_parquet("input").with_column("value", function(daft.col("id"))).write_parquet("output")


def run_volley(kind: str) -> None:
    import volley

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
    {"pool": run_pool, "daft": run_daft, "volley": run_volley, "gpu": run_gpu}[sys.argv[1]](sys.argv[2])
