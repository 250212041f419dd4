# SPDX-License-Identifier: Apache-2.0
import datetime
import os
import pickle
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from processes import running, wait_until

import volley
from volley._connection import find_program
from volley._job import start

SWEEP = {
    "name": "fit",
    "run": """echo '{"loss": {x}}' > results.json; echo model {x} | tee model.txt""",
    "sweep": {"params": {"x": [3, 1e-05, 2]}},
    "metric": {"name": "loss", "goal": "min"},
    "outputs": [Path("model.txt")],
    "timeout": datetime.timedelta(minutes=5),
}
# Its second task notes each start, and runs until there is a file `go`.
GATED = {
    "name": "gated",
    "run": "[ {index} = 0 ] && exit; echo $$ >> started; until [ -e g$O ]; do sleep 0.05; done",
    "env": {"O": "o"},
    "array": 2,
    "concurrency": 1,
    "workdir": ".",
    "resources": {"cpu": 0.5},
    "timeout": "5m",
}


def started_pids():
    return wait_until(lambda: Path("started").exists() and Path("started").read_text().split())


def is_gone(pid):
    return subprocess.run(["kill", "-0", pid], capture_output=True).returncode != 0


@pytest.mark.quick
def test_results_logs_and_outputs(tmp_path_factory):
    job = volley.run(SWEEP)
    os.chdir(tmp_path_factory.mktemp("elsewhere"))
    assert (job.id, job.name, job.state) == ("1", "fit", "SUCCEEDED")
    results = pickle.loads(pickle.dumps(job)).results()
    assert [row["x"] for row in results.best(2)] == [1e-05, 2]
    assert results.best(by="-loss")[0]["x"] == 3
    assert [row["x"] for row in job.results(where="loss > 2")] == [3]
    assert job.logs(0) == "model 3\n"
    assert "2| model 2" in job.logs()
    assert job.outputs(index=2) == job.outputs()[2:]
    assert float(job.outputs("model.txt", best=1)[0].read_text().split()[1]) == 1e-05
    assert results.plot("scatter").svg != results.plot("parallel").svg
    with pytest.raises(volley.VolleyError, match='no chart "pie"'):
        results.plot("pie")


@pytest.mark.guides
def test_tables():
    results = volley.sweep(lambda x: volley.report(7, loss=x), {"x": [3, 1e-05, 2]}, metric="min loss").results()
    assert [(row["step"], row["loss"]) for row in results.metrics()] == [(7, 3), (7, 1e-05), (7, 2)]
    assert [row["index"] for row in results.best(2).metrics()] == [1, 2]
    assert list(results.pandas()["loss"]) == list(results.polars()["loss"]) == results.arrow()["loss"].to_pylist() == [3, 1e-05, 2]
    assert results.pandas()["startedAt"][0] == results.polars()["startedAt"][0]


def test_reuse_and_overrides():
    Path("-a b.yaml").write_text('name: a\nrun: echo "$TEXT"\narray: 2')
    text = 'no: "é😀", #\\ \t\x1b \x7f \x85 \u2028 1'
    assert volley.run("-a b.yaml", set={"env.TEXT": text, "run": "printenv TEXT"}).logs(0) == text + "\n"
    volley.run(SWEEP)
    assert volley.run(SWEEP, set={"sweep.params.x": range(2, 6)}).progress.reused == 2
    assert volley.run(SWEEP, fresh=True).progress.reused == 0
    assert volley.job("fit").id == volley.job(4).id


def test_rerun_goes_to_the_last_attempt():
    flow = {"name": "night", "workdir": ".", "steps": {"send": {"run": "cat mended && echo {day}"}}}
    first, second = (volley.run(flow, check=False) for _ in range(2))
    Path("mended").write_text("yes")
    assert first.rerun().wait(check=True).id == second.id


def test_failure_and_rerun():
    with pytest.raises(volley.JobFailed, match=r"^cat: .*No such file") as raised:
        volley.run({"run": "cat mended", "workdir": "."})
    assert str(raised.value).count("No such file") == 1
    assert raised.value.failure["ending"] == "exit code 1"
    job = raised.value.job
    assert "FAILED" in job.why()
    Path("mended").write_text("yes")
    assert job.rerun().wait(check=True).logs() == "yes"
    with pytest.raises(volley.VolleyError, match="nobody") as raised:
        volley.job("nobody")
    assert raised.value.status == 4


@pytest.mark.parametrize(
    ("job", "options", "message"),
    [
        ("missing.yaml", {}, "missing.yaml"),
        ({"run": "true", "aray": 2}, {}, "array"),
        ({"run": "true"}, {"on": "nowhere"}, "no pool"),
        ({"run": "true", "resources": {"cpu": 4000}}, {}, "4,?000"),
    ],
)
def test_mistakes(job, options, message):
    with pytest.raises(volley.VolleyError, match=message):
        volley.run(job, **options)


def test_threads():
    def echo(n):
        return (volley.run if n % 2 else volley.submit)({"run": f"echo {n}"}).wait().logs()

    with ThreadPoolExecutor(4) as threads:
        assert list(threads.map(echo, range(8))) == [f"{n}\n" for n in range(8)]


def test_submitted_job_outlives_the_script():
    script = f"import volley; volley.submit({GATED}).wait(0.2)"
    assert "TimeoutError" in subprocess.run([sys.executable, "-c", script], capture_output=True, text=True).stderr
    started_pids()
    Path("go").touch()
    wait_until(lambda: volley.job("gated").state == "SUCCEEDED")
    assert len(started_pids()) == 1


def test_run_leaves_a_submitted_job_of_its_name():
    submitted = volley.submit(GATED)
    volley.run({"name": "gated", "run": "true", "resources": {"cpu": 0.5}})
    Path("go").touch()
    assert submitted.wait().state == "SUCCEEDED"


def test_terminal_works_beside_a_script():
    job = start(GATED)
    started_pids()
    assert subprocess.check_output([find_program(), "run", "--set=resources.cpu=0.5", "--", "echo", "beside"]) == b"beside\n"
    job.cancel()
    assert [row["state"] for row in job.results()] == ["SUCCEEDED", "FAILED"]


@pytest.mark.parametrize("how", [signal.SIGINT, signal.SIGKILL])
def test_tasks_end_with_the_script_although_a_fork_lives(how):
    script = f"""
import os, signal, sys, volley._job
signal.signal(signal.SIGINT, signal.default_int_handler)
job = volley._job.start({GATED})
if os.fork() == 0:
    print(job.progress.name, flush=True)
    sys.exit(len(sys.stdin.read()))
job.wait()
"""
    with running(sys.executable, "-c", script, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == "gated\n"
        (pid,) = started_pids()
        process.send_signal(how)
        wait_until(lambda: is_gone(pid))
        assert process.wait() == -how
        process.communicate(timeout=120)
    assert [row["state"] for row in volley.job("gated").results()] == ["SUCCEEDED", "FAILED"]
