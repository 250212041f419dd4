# SPDX-License-Identifier: Apache-2.0
"""A process of map_batches or items, with a fake worker."""

import asyncio
import itertools
import os
import random
import subprocess
import sys
import threading
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pyarrow as pa
import pytest
from fake_worker import FakeWorker

from volley._batches import part_file, part_writer, prefetcher, stage_clock
from volley._batches.function import BatchOptions
from volley._batches.pipeline import BatchPipeline
from volley._batches.preparer import Prepared
from volley._batches.rows import Records, Rows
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


def run(function, prepare=None, batch=8, prepare_each=None, **options):
    BatchPipeline(function, prepare, BatchOptions(batch, **options), {}, prepare_each).run()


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


class CountingModel:
    """Notes the size of each batch, and how many records are decoded. `bad` are those that cannot be."""

    def __init__(self, bad=()):
        self.bad = set(bad)
        self.sizes = []
        self.decoded = []

    def decode_one(self, record):
        self.decoded.append(record["n"])
        if record["n"] in self.bad:
            raise OSError("cut off")
        return record["n"] * 2

    async def download_one(self, record):
        return self.decode_one(record)

    def decode_batch(self, batch):
        return np.array([self.decode_one({"n": n}) for n in batch["n"]])

    def label(self, numbers):
        self.sizes.append(len(numbers))
        return {"out": numbers + 1}

    async def ask(self, numbers):
        return self.label(numbers)


@pytest.mark.parametrize("share", [0.001, 0.01, 0.1])
@pytest.mark.parametrize(
    ("function", "argument", "decode", "threads", "most_decodes"),
    [
        ("label", "prepare", "decode_batch", None, 3),
        ("ask", "prepare", "decode_batch", 1, 3),
        ("label", "prepare_each", "decode_one", 4, 1),
        ("ask", "prepare_each", "download_one", None, 1),
    ],
)
def test_survivors_reach_the_model_as_one_batch(worker, share, function, argument, decode, threads, most_decodes):
    worker.total = 1024
    model = CountingModel(random.Random(1).sample(range(1024), round(1024 * share)))
    run(getattr(model, function), batch=256, threads=threads, **{argument: getattr(model, decode)})
    assert worker.read_rows() == [{"n": n, "out": 2 * n + 1} for n in range(1024) if n not in model.bad]
    assert worker.errors.keys() == model.bad and all("cut off" in error for error in worker.errors.values())
    assert len(model.sizes) == 4 and len(model.decoded) <= most_decodes * 1024


@pytest.mark.parametrize(("argument", "decode"), [("prepare", "decode_batch"), ("prepare_each", "decode_one")])
def test_batch_without_survivors_is_not_given_to_the_model(worker, argument, decode):
    model = CountingModel(range(8, 16))
    run(model.label, **{argument: getattr(model, decode)})
    assert len(worker.read_rows()) == 24 and model.sizes == [8, 8, 8]


@pytest.mark.parametrize(("bad", "sizes"), [((), [16, 16]), ([3], [15, 16])])
def test_batch_that_is_too_large_to_prepare_is_halved(worker, bad, sizes):
    model = CountingModel(bad)

    def decode(batch):
        if len(batch["n"]) > 20:
            raise MemoryError
        return model.decode_batch(batch)

    run(model.label, decode, batch=32)
    assert len(worker.read_rows()) == 32 - len(bad) and model.sizes == sizes


def test_record_that_fits_no_other_leaves_most_of_its_batch_together(worker):
    worker.total = 256
    model = CountingModel()
    run(model.label, lambda batch: np.stack([np.ones(2 if n == 70 else 3) for n in batch["n"]])[:, 0], batch=256)
    assert len(worker.read_rows()) == 256 and sorted(model.sizes) == [1, 1, 2, 4, 8, 240]


def test_record_on_which_the_model_raises_fails_alone_after_prepare_each(worker):
    run(lambda numbers: {"out": [10 // (int(n) - 10) for n in numbers]}, prepare_each=CountingModel([4]).decode_one)
    assert len(worker.read_rows()) == 30
    assert {n: error.partition(":")[0] for n, error in worker.errors.items()} == {4: "OSError", 5: "ZeroDivisionError"}


def test_repeated_preparing_is_in_no_stage(monkeypatch):
    monkeypatch.setattr(stage_clock, "time", SimpleNamespace(monotonic=itertools.count().__next__))
    clock = stage_clock.StageClock("reading")
    with clock.measure("preparing"), clock.measure("failures"):
        pass
    assert clock.take_times() == {"reading": 2, "preparing": 2, "model": 0, "writing": 0}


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


@pytest.mark.parametrize(("burst_seconds", "threads", "longest"), [(3600, 0, 9), (3600, 16, 1), (0, 0, 1)])
def test_only_a_fast_model_without_prepare_gets_bursts(monkeypatch, burst_seconds, threads, longest):
    monkeypatch.setattr(prefetcher, "_RESERVE_SECONDS", 3600)
    monkeypatch.setattr(prefetcher, "_BURST_SECONDS", burst_seconds)
    asked = []
    fetched = threading.Semaphore(0)

    def fetch(in_a_row):
        asked.append(in_a_row)
        fetched.release()
        return (Records([len(asked)], pa.table({"n": [0]})), 0) if len(asked) <= 40 else None

    batches = prefetcher.Prefetcher(fetch, lambda records: [Prepared(records, None)], threads, stage_clock.StageClock("reading"))
    taken = [batches.take_batch(), batches.take_batch()]
    assert all(fetched.acquire(timeout=60) for _ in range(12))  # so that reading is ahead
    taken += iter(batches.take_batch, None)
    assert [pieces[0].records.ids[0] for pieces in taken] == list(range(1, 41))
    assert max(asked) == longest


def test_bursts_keep_each_record_once(worker, monkeypatch):
    monkeypatch.setattr(prefetcher, "_RESERVE_SECONDS", 3600)
    monkeypatch.setattr(prefetcher, "_BURST_SECONDS", 3600)
    monkeypatch.setattr(part_writer, "_GATHER_SECONDS", 3600)
    worker.total = 1001
    run(lambda batch: {"out": [1000 // (int(n) % 100) for n in batch["n"]]})
    assert worker.read_rows() == [{"n": n, "out": 1000 // (n % 100)} for n in range(1001) if n % 100]
    assert worker.computed == 990


def test_rows_are_reported_though_the_next_batch_hangs(worker):
    writer = part_writer.PartWriter(dict)
    writer.add(Rows(range(2), pa.table({"n": [0, 1]})), more_follow=True)
    worker.wait_for(lambda: worker.computed == 2)
    assert not worker.parts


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
