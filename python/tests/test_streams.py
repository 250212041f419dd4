# SPDX-License-Identifier: Apache-2.0
"""Tasks do not draw the same random numbers."""

import random
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

import volley

NOISE = """
import numpy as np
rng = np.random.default_rng(1)
def draw(): return rng.normal()
"""
DRAW = """
import random, volley, noise, numpy as np
random.seed(SEED)
np.random.seed(SEED)
rng, legacy, own = np.random.default_rng(SEED), np.random.RandomState(SEED), random.Random(SEED)
nested = {"a": [np.random.default_rng(SEED + 1)]}
def draw(n=0):
    numbers = random.random(), np.random.rand(), rng.spawn(1)[0].random(), legacy.rand(), own.gauss(), nested["a"][0].random()
    return [*numbers, noise.draw()]
def show(rows): print(*(number for row in rows for number in row))
"""


def run_script(text: str, seed: int = 0) -> list[str]:
    Path("noise.py").write_text(NOISE)
    Path("script.py").write_text(f"SEED = {seed}\n{DRAW}{text}")
    return subprocess.check_output([sys.executable, "-B", "script.py"], text=True).split()


@pytest.mark.parametrize(
    "call",
    [
        "show(volley.map(draw, [0, 0, 1], batch=1, fresh=True))",
        "show(row['all'] for row in volley.sweep(lambda n: {'all': draw()}, {'n': [0, 1, 2]}, fresh=True).results())",
        "with volley.Executor(2) as pool: show(pool.map(draw, [0, 0, 1]))",
    ],
    ids=["map", "sweep", "executor"],
)
def test_each_call_has_its_own_stream_and_a_seed_repeats_them(call: str) -> None:
    numbers = run_script(f"{call}\n{call}")
    assert len(set(numbers)) == 2 * 3 * 7
    assert run_script(call) == numbers[: 3 * 7]


def test_results_are_reused_until_the_seed_changes() -> None:
    script = "show(volley.map(draw, range({})))\nprint(volley.job('draw').progress.reused)"
    *first, _ = run_script(script.format(2))
    *longer, reused = run_script(script.format(3))
    assert (longer[: len(first)], reused) == (first, "2")
    assert run_script(script.format(2), seed=5)[-1] == "0"


def test_generator_that_items_share_or_that_a_class_makes() -> None:
    script = """
class Model:
    def __init__(self): self.rng = np.random.default_rng(0)
    def __call__(self, _): return self.rng.random()
show([volley.map(lambda given: given.random(), [rng, rng]), volley.map(Model, [0, 0], batch=1)])
assert list(volley.map(lambda given: given.random(), [random.Random(7)])) == [random.Random(7).random()]
"""
    assert len(set(run_script(script))) == 4


def test_function_that_draws_nothing_or_seeds_itself_ignores_the_seed() -> None:
    script = """
def seeded(n):
    np.random.seed(n)
    return np.random.rand()
for function in seeded, lambda n: np.sqrt(n):
    print(volley.map(function, [1], dry_run=True).done)
    assert list(volley.map(function, [1])) == [function(1)]
"""
    assert run_script(script) + run_script(script, seed=5) == ["0", "0", "1", "1"]


def test_processes_of_map_batches_draw_apart() -> None:
    script = """
def add(batch): return {"x": rng.random(len(batch["n"]))}
for table in "ab":
    rng = np.random.default_rng(0)
    print(*volley.map_batches(add, [{"n": 0}], to=table).results().arrow()["x"].to_pylist())
"""
    assert len(set(run_script(script))) == 2


@pytest.mark.quick
@pytest.mark.parametrize("params", [[{"n": 1}, {"n": 1}], {"n": [1, 1]}])
def test_equal_points_of_a_function_that_draws_are_refused(params: Any) -> None:
    rng = random.Random(0)
    with pytest.raises(ValueError, match="same random numbers"):
        volley.sweep(lambda n: rng.random(), params)


def test_seed_sequence_spawns_other_seeds_for_each_point() -> None:
    script = """
seeds, fixed = np.random.SeedSequence(3), np.random.SeedSequence(4)
def spawn(n): return {"all": [np.random.default_rng(seeds.spawn(1)[0]).random()], "same": np.random.default_rng(fixed).random()}
for _ in range(2):
    rows = list(volley.sweep(spawn, {"n": [0, 1]}).results())
    assert {row["same"] for row in rows} == {np.random.default_rng(fixed).random()}
    show(row["all"] for row in rows)
"""
    assert len(set(run_script(script))) == 4


@pytest.mark.quick
def test_function_that_takes_from_an_iterator_of_the_script_is_refused() -> None:
    seeds = iter([1, 2])
    with pytest.raises(TypeError, match="copy of the iterator seeds"):
        volley.sweep(lambda n: random.Random(next(seeds)).random(), {"n": [1, 2]})
