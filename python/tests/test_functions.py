# SPDX-License-Identifier: Apache-2.0
"""Functions and the calls in a task, against the real program."""

import asyncio
import concurrent.futures
import dataclasses
import datetime
import functools
import json
import os
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

import volley
from volley import _sending
from volley._connection import call

PROGRAMS = re.findall(r"```python\n(#.*?)```", (Path(__file__).parents[2] / "docs/reference/python.md").read_text(), re.S)
ASYNC_PROGRAM = """# ask.py
import asyncio
import volley

async def call_api(text):
    await asyncio.sleep(0.01)
    return {"label": int(text == "good")}

async def label():
    async for batch in volley.items():
        with batch:
            async with volley.limit("api"):
                batch.done([await call_api(batch[0]["text"])])

async def main():
    await asyncio.gather(*(label() for _ in range(50)))

asyncio.run(main())
"""


def run_script(text, stdin=""):
    Path("script.py").write_text(text)
    return subprocess.check_output([sys.executable, "-B", "script.py"], input=stdin, text=True)


def test_class_returns_its_errors() -> None:
    class Labeller:
        def __init__(self):
            self.model = {"good": 1, "bad": 0}

        def __call__(self, review):
            return self.model[review]

    labels = volley.map(Labeller, ["good", "odd", "bad"], errors="return")
    assert [str(label) for label in labels] == ["1", "item 1: KeyError: 'odd'", "0"]


def test_sweep_takes_a_range() -> None:
    job = volley.sweep(lambda lr, depth: lr / depth, {"lr": {"log": [0.01, 1], "steps": 2}, "depth": [2, 4]}, metric="min loss")
    assert job.results().best()[0]["depth"] == 4


def test_optimize_takes_a_space() -> None:
    import optuna

    study = optuna.create_study()
    volley.optimize(study, lambda x: (x - 2) ** 2, {"x": optuna.distributions.FloatDistribution(-5, 5)}, trials=6, workers=2)
    assert study.best_value == (study.best_params["x"] - 2) ** 2


def test_map_delivers_named_outputs() -> None:
    def draw(n):
        Path(f"{n}.txt").write_text("*" * n)

    list(volley.map(draw, [1, 2], outputs={"files": ["{item}.txt"], "to": "stars"}))
    assert Path("stars/2.txt").read_text() == "**"


@pytest.mark.parametrize("example", [*PROGRAMS, ASYNC_PROGRAM], ids=lambda text: text.split()[1])
def test_documented_program_by_hand_and_in_a_job(example):
    records = '{"text": "good"}\n{"text": "bad"}\n'
    assert sorted(run_script(example, records).split()) == ['{"label":0}', '{"label":1}']
    Path("in.jsonl").write_text(records)
    call("limit", "create", "api", "--concurrency", "1")
    space = {"over": "in.jsonl", "serve": True, "shard": {"rows": 500}}
    job = volley.run({"command": [sys.executable, "script.py"], "map": space, "env": {"PYTHONPATH": Path(volley.__file__).parents[1]}})
    assert [row["label"] for row in job.results()] == [1, 0]


@pytest.mark.quick
def test_other_calls_by_hand(capsys):
    volley.report(3, loss=0.5)
    assert capsys.readouterr().err == "step 3: loss=0.5\n"
    assert volley.checkpoint_dir().samefile("checkpoint") and volley.commit() is None


@pytest.mark.quick
def test_values_come_back_as_they_were_also_when_reused():
    @dataclasses.dataclass
    class Point:
        x: int

    values = [1, "1", 1.0, True, None, "", 1, (1, 2), {1: 2}, {"error": "x"}, float("inf"), 2**80, "\ud800é", Point(1), [], -0.0]
    values += [{"a": 1, "b": 2}, {"b": 2, "a": 1}]
    for items in values, values[::-1], []:
        results = list(volley.map(lambda value: value, items))
        assert results == items and repr(results) == repr(items)
    assert volley.job("lambda").progress.reused == len(values)


@pytest.mark.quick
def test_sweep_passes_values_as_they_are():
    def describe(x):
        return repr(x)

    values = [(1.0, 1e-05, {1: 5, 0: 1}, datetime.date(2020, 1, 2)), Path("é")]
    assert [row["value"] for row in volley.sweep(describe, {"x": values}).results()] == [repr(value) for value in values]
    assert volley.sweep(describe, {"x": [*values, (2,)]}).wait().progress.reused == 2
    assert volley.sweep(describe, {"x": ["é"]}).results()[0]["value"] == "'é'"
    assert volley.sweep(describe, [{"x": (2,)}]).results()[0]["value"] == "(2,)"


def test_sweep_brings_the_files_that_its_points_name():
    def read(file, folders):
        return file.read_text() + Path(folders[0], "n.txt").read_text()

    Path("data").mkdir()
    Path("first.txt").write_text("1")
    for text in "a", "bb":
        Path("data/n.txt").write_text(text)
        assert volley.sweep(read, {"file": [Path("first.txt")], "folders": [["data"]]}).results()[0]["value"] == "1" + text


def test_sweep_ranks_by_its_score():
    def train(net, seed):
        volley.report(1, loss=seed)
        volley.report(2, loss=20)

    points = [{"net": "a", "seed": 1}, {"net": "a", "seed": 9}, {"net": "b", "seed": 4}]
    (best,) = volley.sweep(train, points, metric="min loss", score="best", over="seed").results().best()
    assert (best["net"], best["loss"], best["loss_score"], best["loss_group_score"]) == ("b", 20, 4, 4)


def test_sweep_ranks_each_value():
    job = volley.sweep(lambda data, x: data + x, {"data": [90, 10], "x": [2, 1]}, metric="min loss", per="data")
    assert [row["loss"] for row in job.results().best()] == [91, 11]


def test_sweep_composes_given_points() -> None:
    def train(x: int, seed: int = 0) -> int:
        return x + seed

    def rows_of(job: volley.Job) -> list[tuple[int, int]]:
        return [(row["x"], row["seed"]) for row in job.results()]

    seeds = {"seed": {"repeat": 2}}
    search = volley.sweep(train, {"x": {"int": [5, 99]}}, sampler="tpe", points=3, start_with=[{"x": 1}], metric="min loss")
    assert search.results()[0]["x"] == 1
    assert rows_of(volley.sweep(train, seeds, points={"job": search, "best": 1})) == [(1, 0), (1, 1)]
    assert rows_of(volley.sweep(train, seeds, points=[{"x": 2}])) == [(2, 0), (2, 1)]
    Path("points.csv").write_text("x\n3\n")
    assert rows_of(volley.sweep(train, seeds, points=Path("points.csv"))) == [(3, 0), (3, 1)]


def test_misspelt_metric_is_explained():
    with pytest.warns(UserWarning, match="have values: .*loss") as caught:
        assert volley.sweep(lambda x: {"loss": x}, {"x": [1]}, metric="min los").results().best() == []
    assert "best-column-empty" in str(caught[0].message)


def test_script_waits_at_its_end_for_jobs_that_nothing_has_read():
    script = """
import pathlib, volley
def write(name): pathlib.Path(name + ".txt").write_text(name)
volley.map(write, ["a"])
volley.sweep(write, {"name": ["b"]})
"""
    run_script(script)
    assert sorted(path.read_text() for path in Path().glob("*.txt")) == ["a", "b"]
    failed = subprocess.run([sys.executable, "-c", "import volley; volley.map(int, ['x'])"], capture_output=True, text=True)
    assert failed.returncode == 1 and "ValueError" in failed.stderr


def test_partial_of_a_class_is_made_once():
    class Scale:
        def __init__(self, factor):
            self.factor = factor

        def __call__(self, n):
            return self.factor * n

    assert list(volley.map(functools.partial(Scale, 3), [1, 2])) == [3, 6]


def test_task_can_pickle_what_the_script_defines():
    script = """
import multiprocessing, pickle, volley
class Model: size = 3
def measure(model): return model.size
def work(method):
    with multiprocessing.get_context(method).Pool(1) as pool:
        return pool.apply(measure, [Model()])
print(*volley.map(work, ["fork", "spawn", "forkserver"], workdir="."))
with volley.Executor(1) as pool:
    print(pickle.loads(pool.submit(pickle.dumps, Model()).result()).size)
"""
    assert run_script(script).split() == ["3"] * 4


@pytest.mark.quick
def test_items_fail_alone():
    class Odd(Exception):
        def __init__(self, first, second):
            super().__init__(first, threading.Lock())  # cannot be pickled

    def work(kind):
        if kind == "odd":
            raise Odd("a", "b")
        return os._exit(3) if kind == "crash" else {"good": 1, "large": "x" * 2**20}[kind]

    good, missing, odd, crash, large = volley.map(work, ["good", "missing", "odd", "crash", "large"], errors="return")
    assert good == 1 and missing.index == 1 and isinstance(missing.error, KeyError)
    assert isinstance(odd.error, volley.RemoteError) and 'raise Odd("a", "b")' in str(odd.error.__cause__)
    assert "exit code 3" in str(crash) and "1 MiB" in str(large)


def test_error_is_raised_while_other_items_run():
    with pytest.raises(ZeroDivisionError):
        list(volley.map(lambda n: 1 / n and signal.pause(), [0, 1]))
    assert volley.job("lambda").state == "FAILED"


def test_retry_hides_the_first_failure():
    assert list(volley.map(lambda n: n // (int(os.environ["VOLLEY_ATTEMPT"]) - 1), [7], retries=1)) == [7]


def test_async_calls_are_in_flight_together():
    started = []

    async def meet(number):
        started.append(number)
        while len(started) < 50:
            await asyncio.sleep(0.01)
        return number

    assert sorted(volley.map(meet, range(50), batch=50, ordered=False)) == list(range(50))


@pytest.mark.parametrize(
    "expression",
    [
        "helper.read()",
        *(
            pytest.param(expression, marks=pytest.mark.long)
            for expression in (
                "open(f'{FOLDER}/{item}.txt').read()",
                "open(os.path.join(CONFIG['folder'], item + '.txt')).read()",
                "(ROOT / 'data' / 'n.txt').read_text()",
                "(Path(__file__).parent / 'data' / 'n.txt').read_text()",
                "open(glob.glob(CONFIG['glob'])[0]).read()",
                "other.read_in(FOLDER)",
                "__import__('helper').read()",
            )
        ),
    ],
)
def test_changed_file_runs_again(expression):
    Path("data").mkdir()
    Path("helper.py").write_text("def read(): return open('data/n.txt').read()")
    Path("other.py").write_text("def read_in(folder): return open(folder + '/n.txt').read()")
    script = f"""
import glob, os, helper, other, volley
from pathlib import Path
FOLDER, ROOT, CONFIG = "data", Path.cwd(), {{"folder": "data"}} if {"folder" in expression} else {{"glob": "data/*.txt"}}
def work(item):
    return {expression} + os.environ["VOLLEY_JOB_ID"]
print(*volley.map(work, ["n"]))
"""
    Path("data/n.txt").write_text("a")
    assert run_script(script) == run_script(script if "__file__" in expression else "# moved\n" + script) == "a1\n"
    Path("data/n.txt").write_text("b")
    assert run_script(script) == "b3\n"
    if "helper" in expression:
        Path("helper.py").write_text("def read(): return 'c'")
        assert run_script(script) == "c4\n"


@pytest.mark.long
@pytest.mark.parametrize("spell", [str, Path, os.path.abspath, lambda name: Path(name).absolute()])
def test_changed_file_of_an_item_runs_again(spell):
    for text in "a", "bb":
        Path("n.txt").write_text(text)
        assert list(volley.map(lambda path: Path(path).read_text(), [spell("n.txt")])) == [text]


def test_killed_script_continues():
    script = """
import os, signal, volley
def work(n):
    if n == 2 and os.environ["VOLLEY_JOB_ID"] == "1":
        signal.pause()
    return n, os.environ["VOLLEY_JOB_ID"]
for n, job in volley.map(work, range(3)):
    print(job)
    if n == 1 and input() == "kill":
        os.kill(os.getpid(), signal.SIGKILL)
"""
    with pytest.raises(subprocess.CalledProcessError, match="SIGKILL"):
        run_script(script, "kill")
    assert run_script(script, "go on").split() == ["1", "1", "2"]


@pytest.mark.parametrize("count", [1, 5000])
def test_other_python_ends_the_job(monkeypatch, count):
    monkeypatch.setattr(_sending, "_MAIN", _sending._MAIN.replace(_sending._VERSION, "3.1"))
    with pytest.raises(volley.VolleyError, match=r"the script has Python 3\.1, but node"):
        list(volley.map(abs, range(count)))
    with pytest.raises(volley.VolleyError, match=r"the script has Python 3\.1, but node"):
        volley.sweep(lambda n: n, {"n": {"repeat": count}}).wait()


def test_sweep_resumes_from_its_commit_and_logs_the_source():
    def train(rate):
        state = volley.checkpoint_dir() / "state"
        if not state.exists():
            state.write_text(repr(rate))
            volley.commit(1, loss=2)
            os.kill(os.getpid(), signal.SIGKILL)
        return {"saved": state.read_text(), "inverse": 1 / rate}

    job = volley.sweep(train, [{"rate": 2.0}, {"rate": 0}], checkpoint={}, retries=1)
    assert job.results()[0]["saved"] == "2.0"
    assert "1 / rate" in job.logs(1)


@pytest.mark.long
def test_stop_rule_raises_stopped():
    def train(loss):
        try:
            volley.report(1, loss=loss)
            while loss == 9:
                time.sleep(0.1)
            volley.report(5, loss=loss)
        except volley.Stopped:
            print("given up")
            raise

    job = volley.sweep(train, {"loss": [3, 2, 1, 9]}, metric="min loss", stop="asha", concurrency=1)
    assert job.results()[3]["state"] == "STOPPED" and "given up" in job.logs(3)


def test_limit_is_kept_and_a_cancelled_wait_holds_nothing():
    async def work(name):
        shared, inside = volley.limit(name), []

        async def count_holders():
            async with shared as permit:
                inside.append(permit)
                await asyncio.sleep(0.01)
                permit.report(200)
                inside.remove(permit)
                return len(inside) + 1

        with shared:
            waiter = asyncio.create_task(count_holders())
            await asyncio.sleep(0)
            waiter.cancel()
        return await asyncio.gather(*(count_holders() for _ in range(3)))

    call("limit", "create", "api", "--concurrency", "1")
    holders, unknown = volley.map(work, ["api", "nope"], errors="return")
    assert holders == [1, 1, 1] and "nope" in str(unknown)


@pytest.mark.parametrize(
    "needs", [pytest.param({}, marks=pytest.mark.quick), pytest.param({"timeout": 600}, marks=pytest.mark.long)], ids=["warm", "jobs"]
)
def test_executor(needs, capsys):
    script = {"__name__": "__main__"}
    exec("model = None\ndef load(n):\n global model; model = n\ndef divide(n): return model / n", script)
    with volley.Executor(1, initializer=script["load"], initargs=[8], **needs) as pool:
        assert isinstance(pool.submit(os._exit, 1).exception(), volley.VolleyError)
        assert pool.submit(script["divide"], 2).result() == 4
        assert "in divide" in str(pool.submit(script["divide"], 0).exception().__cause__)
        assert isinstance(pool.submit(threading.Lock).exception(), TypeError)
        assert isinstance(pool.submit(id, threading.Lock()).exception(), TypeError)
        sums, jobs = zip(*pool.map(lambda a, b: (a + b, os.environ["VOLLEY_JOB_ID"]), range(3), range(9), chunksize=2), strict=True)
        assert sums == (0, 2, 4) and jobs[0] == jobs[1]
        pool.submit(print, "hello")
    assert "hello" in capsys.readouterr().out


@pytest.mark.parametrize("options", [{"initializer": json.loads, "initargs": ["{"]}, {"cpus": 2}])
def test_broken_executor_fails_its_calls(options):
    with volley.Executor(1, **options) as pool, pytest.raises(concurrent.futures.BrokenExecutor, match=r"JSONDecodeError|cpus"):
        pool.submit(abs, 1).result()


@pytest.mark.long
def test_idle_executor_makes_room_and_finishes_its_calls_at_exit():
    script = """
import os, volley
pool = volley.Executor(1, resources={"exclusive": True})
pool.submit(abs, 1).result()
if os.fork() == 0:
    print(*volley.map(abs, [-2]))
else:
    os.wait()
    pool.submit(print, 3)
"""
    assert run_script(script).split() == ["2", "3"]


@pytest.mark.guides
def test_notebook_function_has_its_source_and_its_latest_helper():
    import nbclient
    import nbformat

    cells = [
        "import volley\ndef helper(n):\n    return 1 / n\ndef work(n): return helper(n)",
        "bad, good = volley.map(work, [0, 2], errors='return')\nassert good == 0.5 and 'return 1 / n' in str(bad.error.__cause__)",
        "def helper(n): return n",
        "list(volley.map(work, [0, 2]))",
    ]
    notebook = nbclient.execute(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(cell) for cell in cells]))
    assert notebook.cells[-1].outputs[-1].data["text/plain"] == "[0, 2]"


def test_ctrl_c_stops_running_calls():
    os.mkfifo("started")
    with pytest.raises(KeyboardInterrupt), volley.Executor(1) as pool:
        calls = [pool.submit(lambda: (Path("started").write_text(""), signal.pause())) for _ in range(2)]
        Path("started").read_text()
        raise KeyboardInterrupt
    assert all(future.exception() for future in calls)


def test_written_files_come_back_also_when_reused():
    def write(n):
        Path(f"{n}.txt").write_text(str(os.getpid()))

    list(volley.map(write, [1]))
    written = Path("1.txt").read_text()
    os.remove("1.txt")
    list(volley.map(write, [1]))
    assert Path("1.txt").read_text() == written


def test_files_that_are_not_kept_are_named_on_request(capsys):
    def write(n):
        if n:
            Path(f"{n}.txt").write_text("kept")

    options = {"outputs": {"written": False}, "warnings": {"files-left-behind": "warn"}}
    volley.sweep(write, {"n": [0]}, **options).wait()
    assert "wrote" not in capsys.readouterr().err
    job = volley.sweep(write, {"n": [1]}, **options).wait()
    assert re.search(r"1\.txt .*outputs.*files-left-behind", capsys.readouterr().err)
    assert list(Path(re.search(r"files in (\S+)", job.summary)[1]).rglob("1.txt"))
    assert os.listdir() == [".volley"]


def test_scripts_take_turns_at_staging():
    run_script("""
import os
from volley._sending import _staged
child = os.fork()
for _ in range(200):
    with _staged({"owner": b"%d" % child}):
        assert open(".volley-function/owner").read() == str(child)
assert not child or os.wait()[1] == 0
""")
    assert os.listdir() == ["script.py"]


def test_staging_keeps_files_of_the_user():
    from volley._sending import _staged

    with _staged({"function": b""}):
        Path(".volley-function/notes").write_text("mine")
    assert os.listdir(".volley-function") == ["notes"]


def test_limits_of_a_map_are_for_each_item():
    inside = []

    async def count_holders(n):
        inside.append(n)
        await asyncio.sleep(0.01)
        inside.remove(n)
        return len(inside) + 1

    call("limit", "create", "api", "--concurrency", "1")
    assert list(volley.map(count_holders, range(3), limits="api")) == [1, 1, 1]
    with pytest.raises(volley.VolleyError, match="nope"):
        list(volley.map(abs, [1], limits=["api", {"name": "nope"}]))


def test_error_does_not_quote_the_generated_job():
    with pytest.raises(volley.VolleyError, match=r'^resources\.memory must be a size .* not "lots"$'):
        list(volley.map(abs, [1], memory="lots"))


def test_submit_refuses_an_unknown_pool():
    with pytest.raises(volley.VolleyError, match="volley pool create"):
        volley.submit({"run": "true"}, on="no-such-pool")


@pytest.mark.parametrize("needs", [{}, pytest.param({"timeout": 600}, marks=pytest.mark.long)], ids=["warm", "jobs"])
def test_pruner_stops_a_running_trial(needs, capsys):
    import optuna

    def train(x):
        try:
            volley.report(0, loss=x)
            while x == 9:
                time.sleep(0.1)
            volley.report(1, loss=x / 2)
        except volley.Stopped:
            print("given up")
            raise

    study = optuna.create_study(pruner=optuna.pruners.MedianPruner(n_startup_trials=1))
    for x in 4, 9, 2:
        study.enqueue_trial({"x": x})
    volley.optimize(study, train, {"x": optuna.distributions.IntDistribution(0, 9)}, trials=3, workers=1, **needs)
    assert [(t.state.name, t.value) for t in study.trials] == [("COMPLETE", 2), ("PRUNED", 9), ("COMPLETE", 1)]
    assert "given up" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("train", "message"),
    [(lambda: 1, "needs volley.report"), (lambda: volley.report(a=1, b=2) or 1, "one of"), (lambda: volley.report(a=2) or 1, "another")],
)
def test_idle_pruner_is_explained(train, message):
    import optuna

    with pytest.warns(UserWarning, match=message):
        volley.optimize(optuna.create_study(pruner=optuna.pruners.HyperbandPruner()), train, {}, trials=1, workers=1)


def test_optimize_takes_reports_and_failures():
    import optuna

    study = optuna.create_study()
    for x in 2, 0:
        study.enqueue_trial({"x": x})
    space = {"x": optuna.distributions.IntDistribution(0, 2)}
    with pytest.raises(ZeroDivisionError):
        volley.optimize(study, lambda x: volley.report(4, loss=1 / x), space, trials=5, workers=1)
    assert [(t.state.name, t.value, t.intermediate_values) for t in study.trials] == [("COMPLETE", 0.5, {4: 0.5}), ("FAIL", None, {})]


@pytest.mark.parametrize(
    ("mistake", "message"),
    [
        (lambda: volley.map([1], abs), "want a function"),
        (lambda: volley.map(abs, [1], batch=0), "batch is 0"),
        (lambda: volley.map(abs, [1], errors="skip"), "errors is"),
        (lambda: volley.map(abs, [1], array=2), "array="),
        (lambda: volley.sweep(lambda lr: 0, {"rate": [1]}), "'lr'"),
        (lambda: volley.sweep(lambda lr: 0, {"lr": [1]}, metric="loss"), "min NAME"),
        (lambda: volley.map(abs, [1], n_jobs=2), "concurrency="),
        (lambda: volley.sweep(lambda x: 0, {"x": [(1,), [1]]}), "keep one"),
        (lambda: volley.report({"loss": 1}), "by name"),
        (lambda: volley.report(loss="low"), "not a number"),
    ],
)
@pytest.mark.quick
def test_mistakes_are_named(mistake, message):
    with pytest.raises((TypeError, ValueError), match=message):
        mistake()
