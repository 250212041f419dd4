# SPDX-License-Identifier: Apache-2.0
"""A process of map_batches or items, with a fake worker."""

import asyncio
import os
import subprocess
import sys
import threading
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest
from fake_worker import FakeWorker

from volley._batches import part_file, part_writer, prefetcher
from volley._batches.function import BatchOptions
from volley._batches.pipeline import BatchPipeline
from volley._exit import UnusableResult

pytestmark = pytest.mark.quick


@pytest.fixture
def worker(monkeypatch):
    monkeypatch.setenv("VOLLEY_SOCKET", "socket")
    monkeypatch.setenv("VOLLEY_PARTS_DIR", os.getcwd())
    monkeypatch.setattr(part_writer, "_MIN_OPEN_SECONDS", 3600)
    monkeypatch.setattr(part_writer, "_MAX_OPEN_SECONDS", 3600)
    fake = FakeWorker("socket", 32)
    with fake.listener:
        yield fake


def run(function, prepare=None, batch=8, **options):
    BatchPipeline(function, prepare, BatchOptions(batch, **options), {}).run()


@pytest.mark.parametrize("is_async", [False, True])
def test_bad_records_fail_alone(worker, is_async):
    def prepare(batch):
        batch["n"] += 100
        if 103 in batch["n"]:
            raise OSError("cut off")
        return batch["n"]

    def model(numbers):
        if 105 in numbers:
            raise ValueError("too long")
        return [KeyError("refused") if n == 120 else {"out": n} for n in numbers]

    async def ask(numbers):
        return model(numbers)

    run(ask if is_async else model, prepare)
    assert worker.read_rows() == [{"n": n, "out": n + 100} for n in range(32) if n not in (3, 5, 20)]
    assert {n: error.partition(":")[0] for n, error in worker.errors.items()} == {3: "OSError", 5: "ValueError", 20: "KeyError"}


def test_wrong_length_is_not_halved(worker):
    with pytest.raises(UnusableResult, match="1 rows for a batch of 8"):
        run(lambda batch: {"out": [1]})


def test_batches_are_prepared_beside_each_other_and_the_model(worker):
    together = threading.Barrier(4, timeout=60)

    def prepare(batch):
        if batch["n"][0] > 0:
            together.wait()
        return batch

    def model(batch):
        if batch["n"][0] == 0:
            together.wait()
        return {}

    run(model, prepare)
    assert len(worker.read_rows()) == 32 and not together.broken


def test_batch_that_is_slow_to_prepare_keeps_its_turn(worker):
    last_began, order = threading.Event(), []

    def prepare(batch):
        if batch["n"][0] == 24:
            last_began.set()
        assert batch["n"][0] > 0 or last_began.wait(60)
        return batch["n"][0]

    run(lambda first: order.append(first) or {}, prepare, threads=2)
    assert order == [0, 8, 16, 24]


def test_large_batches_are_not_prepared_far_ahead(worker, monkeypatch):
    monkeypatch.setattr(prefetcher, "_DEFAULT_BYTES", 10_000)
    ahead = []
    run(lambda _: ahead.append(worker.handed_out - len(ahead) - 1) or {}, lambda _: {"images": [np.ones(1000)]}, batch=1)
    assert len(ahead) == 32 and max(ahead[4:]) <= 2


def test_async_calls_are_in_flight_together(worker):
    calls, all_in_flight = [], asyncio.Event()

    async def ask(batch):
        calls.append(len(batch["n"]))
        if len(calls) == 4:
            all_in_flight.set()
        await asyncio.wait_for(all_in_flight.wait(), 60)
        return {}

    run(ask)
    assert calls == [8] * 4


@pytest.mark.parametrize(
    ("one", "other", "kind"),
    [
        (1, 0.5, pa.float64()),
        (1, 2**63, pa.uint64()),
        (None, "a", pa.string()),
        ([], ["a"], pa.list_(pa.string())),
        (np.ones(2, "f4"), None, pa.list_(pa.float32())),
        (np.ones((2, 3), "u1"), np.ones((4, 3), "u1"), pa.list_(pa.list_(pa.uint8(), 3))),
        ({"a": 1}, {"b": "x"}, pa.struct({"a": pa.int64(), "b": pa.string()})),
    ],
)
def test_types_that_alternate_are_widened_once(worker, one, other, kind):
    run(lambda batch: {"out": [other if batch["n"][0] % 16 else one] * 8})
    assert len(worker.read_rows()) == 32
    assert len(worker.parts) == 2 and worker.parts[1]["out"].type == kind


def test_types_that_do_not_fit_together(worker):
    with pytest.raises(UnusableResult, match="'out' is int64 in one batch and string in another"):
        run(lambda batch: {"out": ["a" if batch["n"][0] else 1] * 8})


def test_part_counts_the_rows_of_each_record(worker):
    run(lambda batch: {"out": [["a"] * (n // 12) for n in batch["n"]]}, explode=True)
    assert len(worker.read_rows()) == 28 and worker.counts == {n: n // 12 for n in range(32)}


def test_part_closes_by_size(worker, monkeypatch):
    monkeypatch.setattr(part_file, "_MAX_GROUP_BYTES", 1)
    monkeypatch.setattr(part_file, "_PART_BYTES", 12_000)
    run(lambda batch: {"out": [os.urandom(1000) for _ in range(8)]})
    assert len(worker.read_rows()) == 32 and len(worker.parts) == 2


def test_part_closes_by_time_while_the_model_works(worker, monkeypatch):
    monkeypatch.setattr(part_writer, "_MAX_OPEN_SECONDS", 0.001)
    run(lambda batch: worker.wait_for(lambda: len(worker.counts) == batch["n"][0]) or {})
    assert len(worker.read_rows()) == 32 and len(worker.parts) == 4


@pytest.mark.parametrize(
    ("loop", "message"),
    [
        ("fetch()", "before the loop takes the next"),
        ("threading.Thread(target=fetch).start()\nwhile ready.get(): pass", "dropped without an answer"),
        ("watch._IDLE_LOOKS = 3\nthreading.Thread(target=fetch).start()\nlist(iter(ready.get, None))", "all threads wait"),
    ],
)
def test_forgotten_answer_ends_the_program(worker, loop, message):
    program = """
import queue, threading, volley, volley._answer_watch as watch
ready, watch._LOOK_SECONDS, watch._IDLE_LOOKS = queue.Queue(), 0.02, 1000
def fetch():
    for batch in volley.items(8):
        ready.put(batch)
"""
    env = {**os.environ, "VOLLEY_PARTS_DIR": "", "PYTHONPATH": str(Path(prefetcher.__file__).parents[2])}
    ended = subprocess.run([sys.executable, "-c", program + loop], env=env, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1 and message in ended.stderr
