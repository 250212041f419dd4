# SPDX-License-Identifier: Apache-2.0
"""One turn of map_times.py: `map_turn.py NAME ITEMS` prints the times of its first and its last result."""

import itertools
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from slow_model import label, label_batch, load_model

BATCH = 256
PROCESSES = os.cpu_count() or 1


def split_batches(texts: list[str]) -> list[list[str]]:
    return [texts[i : i + BATCH] for i in range(0, len(texts), BATCH)]


def run_pool(texts: list[str]) -> Iterator[Any]:
    import multiprocessing

    with multiprocessing.Pool(PROCESSES, load_model) as pool:
        yield from pool.imap(label, texts, BATCH)


def run_volley(texts: list[str]) -> Iterator[Any]:
    import volley

    yield from volley.map(label, texts)


def run_joblib(texts: list[str]) -> Iterator[Any]:
    import joblib

    yield from joblib.Parallel(PROCESSES, return_as="generator", batch_size=BATCH)(map(joblib.delayed(label), texts))


def run_dask(texts: list[str]) -> Iterator[Any]:
    import distributed

    with distributed.Client(n_workers=PROCESSES, threads_per_worker=1, host="127.0.0.1", dashboard_address=None) as client:
        for _, labels in distributed.as_completed(client.map(label_batch, split_batches(texts), pure=False), with_results=True):
            yield from labels


def run_ray(texts: list[str]) -> Iterator[Any]:
    # Without this file in its home, Ray asks the metadata services of three clouds, even if statistics are off.
    Path("ray_bootstrap_config.yaml").write_text("{}")
    os.environ.update(HOME=os.getcwd(), RAY_USAGE_STATS_ENABLED="0", RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER="0")
    import ray

    ray.init(num_cpus=PROCESSES, include_dashboard=False, object_store_memory=256 << 20, logging_level="error")
    remote = ray.remote(label_batch)
    yield from itertools.chain.from_iterable(map(ray.get, [remote.remote(batch) for batch in split_batches(texts)]))


CONTESTANTS = {"pool": run_pool, "volley": run_volley, "joblib": run_joblib, "dask": run_dask, "ray": run_ray}


def take_turn(name: str, count: int) -> None:
    results = CONTESTANTS[name]([f"{i:0100}" for i in range(count)])
    total, first = next(results), time.time()
    total += sum(itertools.islice(results, count - 1))
    print(first, time.time())
    if total != 100 * count or list(results):
        sys.exit(f"{name} has wrong results")


if __name__ == "__main__":
    take_turn(sys.argv[1], int(sys.argv[2]))
