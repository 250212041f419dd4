# SPDX-License-Identifier: Apache-2.0
"""Warnings as values, their rules, and the defaults of a job."""

import dataclasses
import inspect
import json
import os
import pickle
import re
import subprocess
import sys
import time
import types
import urllib.request
import warnings
import weakref
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import pytest

import volley
from volley import _job
from volley._connection import find_program
from volley._limit import _Broker
from volley._warnings import WarningLog

# The loader warns of the `false`, the planner of the job before it, and the worker of the results.
JOB = """name: warned
run: echo {args} > "$VOLLEY_RESULTS_JSON"
workdir: .
sweep: {params: {rate: [1], cache: [false]}}
metric: {name: loss, goal: min}
"""
RULES = {"false-not-passed": "warn", "results-not-read": "warn", "metric-not-reported": "ignore"}  # the first two are errors by default
KINDS_OF_JOB = {"false-not-passed", "outputs-maybe-overwritten", "results-not-read"}


def list_kinds(findings: Iterable[volley.Finding]) -> list[str]:
    return [finding.kind for finding in findings]


def list_printed_kinds(text: str) -> list[str]:
    return re.findall(r"(?:warning|hint|error): .* \[([a-z-]+)\]", text)


def run_command(*args: str) -> str:
    return subprocess.run([find_program(), *args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=True).stdout


def read_console_page(path: str) -> str:
    browser = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor())
    with subprocess.Popen([find_program(), "console", "--print"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as console:
        try:
            link = console.stdout.readline().strip()
            with browser.open(link) as signed_in:
                root = signed_in.url
            with browser.open(root + path) as page:
                return page.read().decode()
        finally:
            console.terminate()


@pytest.mark.parametrize("ignored", [None, *sorted(KINDS_OF_JOB)])
def test_all_interfaces_show_the_same_kinds(ignored: str | None) -> None:
    rules = RULES | ({ignored: "ignore"} if ignored else {})
    Path("job.yaml").write_text(JOB + f"warnings: {json.dumps(rules)}\n")
    run_command("run", "job.yaml")
    run_command("run", "job.yaml", "--set", "sweep.params.rate=[2]")
    printed = list_printed_kinds(run_command("run", "job.yaml", "--set", "sweep.params.rate=[1, 3]"))
    assert sorted(printed) == sorted(KINDS_OF_JOB - {ignored})

    shown = list_printed_kinds(run_command("show", "3"))
    assert sorted(shown) == sorted(printed)
    assert [finding["kind"] for finding in json.loads(run_command("show", "3", "-o", "json"))["job"]["warnings"]] == shown
    assert list_kinds(volley.job(3).warnings) == shown
    assert re.findall(r'data-kind="(.*?)"', read_console_page("jobs/3")) == shown


@pytest.mark.parametrize("start", [volley.run, volley.submit])
def test_script_sees_each_warning_once(start: Any, capsys: pytest.CaptureFixture[str]) -> None:
    Path("job.yaml").write_text(JOB)
    job = start("job.yaml", warnings=RULES).wait()
    assert list_printed_kinds(capsys.readouterr().err) == ["false-not-passed", "results-not-read"]
    assert job.warnings == volley.job(job.id).warnings == pickle.loads(pickle.dumps(job)).warnings
    by_kind = {finding.kind: finding for finding in job.warnings}
    assert by_kind["results-not-read"].tasks == 1
    assert by_kind["false-not-passed"].position.startswith("job.yaml:")
    with pytest.raises(dataclasses.FrozenInstanceError):
        job.warnings[0].kind = "other"


def test_warning_of_a_job_that_ends_before_its_submit_returns(monkeypatch: pytest.MonkeyPatch) -> None:
    def describe_ended_job(name: str, cwd: str) -> volley.Progress:
        run_command("wait", name)
        return describe_job(name, cwd)

    describe_job = _job._describe_job
    monkeypatch.setattr(_job, "_describe_job", describe_ended_job)
    Path("job.yaml").write_text(JOB)
    job = volley.submit("job.yaml", warnings=RULES).wait()
    assert "[results-not-read]" in job.summary


def test_rules_of_a_call_are_merged_with_those_of_the_file() -> None:
    Path("job.yaml").write_text(JOB + "warnings: error\n")
    with pytest.raises(volley.VolleyError, match="false-not-passed") as refused:
        volley.run("job.yaml")
    assert refused.value.status == 2
    assert [(finding.kind, finding.severity) for finding in refused.value.warnings] == [("false-not-passed", "error")]
    assert list_kinds(volley.run("job.yaml", warnings={"false-not-passed": "warn"}, dry_run=True).warnings) == ["false-not-passed"]

    job = volley.submit("job.yaml", warnings={"false-not-passed": "ignore"})
    with pytest.raises(volley.JobFailed, match="results-not-read"):
        job.wait(check=True)
    assert job.results()[0]["state"] == "FAILED"
    with pytest.raises(volley.VolleyError, match='did you mean "false-not-passed"'):
        volley.map(abs, [1], warnings={"false-not-pased": "ignore"})


def test_submit_reuses_unless_told_not_to():
    job = {"name": "stamp", "run": "echo $$ > stamp"}
    stamps = []
    for keywords in {}, {}, {"reuse": False}:
        volley.submit(job, **keywords).wait(check=True)
        stamps.append(Path("stamp").read_text())
    assert stamps[0] == stamps[1] != stamps[2]


def test_text_of_a_plan_has_its_hints(capsys: pytest.CaptureFixture[str]) -> None:
    Path("job.yaml").write_text(JOB + f"warnings: {json.dumps(RULES)}\n")
    run_command("run", "job.yaml")
    run_command("run", "job.yaml", "--set", "sweep.params.rate=[2]")
    hint = "if their files have the same names, use fresh=True"
    assert f"{hint}\n" in volley.run("job.yaml", set={"sweep.params.rate": [1, 3]}, dry_run=True).text
    assert capsys.readouterr().err.count(hint) == 1


@pytest.mark.parametrize("end", ["close", "throw", "drop"])
def test_results_of_a_map_work_as_a_generator(end: str) -> None:
    def delegate(inner: Iterator[int]) -> Any:
        yield from inner

    results = volley.map(lambda seconds: time.sleep(seconds) or seconds, [0, 0.0, 3600], batch=1, name="endless")
    reference = weakref.ref(results)
    assert iter(results) is results
    assert results.send(None) == 0
    assert inspect.getgeneratorstate(results) == inspect.GEN_SUSPENDED
    if end == "close":
        outer = delegate(results)
        assert next(outer) == 0
        outer.close()
    elif end == "throw":
        with pytest.raises(KeyError):
            results.throw(KeyError())
    else:
        del results
        assert reference() is None
    assert volley.job("endless").progress.ended


def test_libraries_take_the_results_of_a_map_for_a_generator() -> None:
    import numpy as np
    import pandas as pd

    assert pd.Series(volley.map(int, ["1", "2"])).tolist() == [1, 2]
    assert pd.DataFrame(volley.map(dict, [{"n": 1}])).to_dict("list") == {"n": [1]}
    assert np.fromiter(volley.map(int, ["1", "2"]), int).tolist() == [1, 2]


def test_own_warning_is_stored_with_the_job(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.warns(UserWarning, match="items-not-a-list") as caught:
        results = volley.map(int, "1x", name="digits", warnings={"items-not-a-list": "warn"})
    assert [(warning.category, warning.filename) for warning in caught] == [(UserWarning, __file__)]
    assert inspect.isgenerator(results)
    assert next(results) == 1
    with pytest.raises(ValueError, match="'x'") as failed:
        next(results)
    for findings in (results.warnings, failed.value.warnings, volley.job("digits").warnings):
        assert list_kinds(findings).count("items-not-a-list") == 1
    assert "items-not-a-list" not in capsys.readouterr().err
    assert "items-not-a-list" in list_printed_kinds(run_command("show", "digits"))


@pytest.mark.quick
@pytest.mark.parametrize(
    ("kind", "rules", "severities"),
    [
        ("no-items", None, ["warning"]),
        ("no-items", {"no-items": "ignore", "all": "error"}, []),
        ("no-items", {"ignore": ["no-items"]}, []),
        ("no-items", "error", ["error"]),
        ("module-changes-not-sent", "ignore", ["error"]),
        ("module-changes-not-sent", {"module-changes-not-sent": "warn"}, ["warning"]),
        ("best-column-empty", "ignore", ["warning"]),
    ],
)
def test_own_warnings_obey_the_rules(kind: str, rules: Any, severities: list[str]) -> None:
    log = WarningLog(rules)
    raised = []
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            log.warn(kind, "", "text", stacklevel=1)
        except volley.VolleyError as error:
            raised = error.warnings
    assert [finding.severity for finding in log.list_shown()] == severities
    assert raised == log.list_errors()
    assert len(caught) + len(raised) == len(severities)


@pytest.mark.quick
@pytest.mark.parametrize("arguments", [{"warnings": False}, {"warnings": ["no-items"]}, {"warnings": {"all": "off"}}])
def test_bad_rules(arguments: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError), match=r"^warnings"):
        volley.map(abs, [], **arguments)


@pytest.mark.quick
@pytest.mark.filterwarnings("error")
def test_limit_outside_a_task() -> None:
    with volley.limit("api"):
        pass


def test_refused_report_of_a_permit() -> None:
    with pytest.warns(UserWarning, match="permit-report-refused"):
        _Broker._handle_reply(types.SimpleNamespace(_waiting={}), {"error": "no such permit"})


def test_large_function() -> None:
    weights = bytes(10_000_000)
    with pytest.raises(volley.VolleyError, match="`weights`") as refused:
        volley.map(lambda n: weights[n], [0], warnings={"large-function": "error"})
    assert int(refused.value.warnings[0].values["bytes"]) > len(weights)
    assert os.listdir() == []


def test_transform_of_a_dataset(monkeypatch: pytest.MonkeyPatch) -> None:
    from volley._batches.source_tables import _read_hugging_face

    monkeypatch.setitem(sys.modules, "datasets.table", types.SimpleNamespace(embed_table_storage=None))
    stream = type("Stream", (list,), {"format": {"type": "custom"}, "features": {"stored": None}})([{"n": 1}])
    assert [chunk.to_pylist() for chunk in _read_hugging_face(stream, None)] == [[{"n": 1}]]


def test_caught_failure_of_a_trial() -> None:
    import optuna

    study = optuna.create_study()
    volley.optimize(study, lambda: 1 / 0, {}, trials=1, workers=1, catch=(ZeroDivisionError,))
    assert study.trials[0].state.name == "FAIL"
    with pytest.raises(volley.VolleyError, match="pruner-unused"):
        study = optuna.create_study(pruner=optuna.pruners.HyperbandPruner())
        volley.optimize(study, lambda: 1, {}, trials=1, workers=1, catch=(Exception,), warnings="error")


def test_failure_that_no_task_shows(capsys: pytest.CaptureFixture[str]) -> None:
    blocks_table = f"rm -rf {os.getcwd()}/rows; touch {os.getcwd()}/rows"
    keys = {"run": blocks_table, "array": 2, "results": {"to": "rows"}}
    with pytest.raises(volley.JobFailed) as failed:
        volley._job.start(keys).results()
    assert len(failed.value.job.results()) == 2
    os.remove("rows")
    volley.run(keys, check=False, fresh=True)
    assert "has failed: " in capsys.readouterr().err


def test_task_that_fails_for_a_warning_names_it() -> None:
    with pytest.raises(volley.JobFailed, match="file-not-in-outputs"):
        job = {"run": "touch a.txt b.txt", "outputs": {"files": ["a.txt"], "written": False}}
        volley.run(job, warnings={"file-not-in-outputs": "error"})
    with pytest.raises(volley.JobFailed, match="files-left-behind"):
        list(volley.map(lambda name: Path(name).touch(), ["c.txt"], outputs={"written": False}, warnings={"files-left-behind": "error"}))


def test_edition_is_accepted_and_changes_nothing() -> None:
    assert list(volley.map(abs, [-1])) == [1]
    for year in 2027, None:
        volley.edition(year)
        assert volley.map(abs, [-1], edition=year, dry_run=True).done == 1
        assert volley.run({"run": "false\necho on"}, edition=year, check=False).state == "FAILED"
        volley.Executor(edition=year).shutdown()
    for refused in volley.edition, lambda year: volley.Executor(edition=year), lambda year: volley.map(abs, [], edition=year):
        with pytest.raises(ValueError, match=r"^edition is 2030"):
            refused(2030)
    with pytest.raises(volley.VolleyError, match="2030"):
        volley.run({"edition": 2030, "run": "true"})


@pytest.mark.filterwarnings("error::UserWarning")
@pytest.mark.parametrize("way", ["map", "sweep", "batches", "warm executor", "executor"])
def test_function_runs_as_by_hand(way: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    def write(name: str) -> None:
        os.makedirs("out", exist_ok=True)
        Path(f"out/{name}.txt").write_text(os.environ["GREETING"])

    def write_batch(batch: Any) -> dict[str, list[int]]:
        write(batch["name"][0])
        return {"files": [1]}

    for greeting in ("hello", "goodbye"):
        monkeypatch.setenv("GREETING", greeting)
        if way == "map":
            list(volley.map(write, ["a"]))
        elif way == "sweep":
            volley.sweep(write, {"name": ["a"]}).wait()
        elif way == "batches":
            volley.map_batches(write_batch, [{"name": "a"}], to="table")
        else:
            with volley.Executor(1, timeout=None if way == "warm executor" else 600) as executor:
                executor.submit(write, "a").result()
        assert Path("out/a.txt").read_text() == greeting
    assert set(os.listdir()) - {".volley", "table"} == {"out"}
    assert list_printed_kinds(capsys.readouterr().err) == []


def test_calls_deliver_their_files_in_any_order() -> None:
    def write_after_second() -> None:
        Path(os.fsdecode(project), "started").touch()
        while not Path(os.fsdecode(project), "second.txt").exists():
            time.sleep(0.2)
        Path("first.txt").touch()

    project = os.getcwdb()
    with volley.Executor(2, timeout=600, cpu=0.1) as executor:
        first = executor.submit(write_after_second)
        while not Path("started").exists() and not first.done():
            time.sleep(0.2)
        executor.submit(lambda: Path("second.txt").touch()).result()
        first.result()
    assert Path("first.txt").exists()


@pytest.mark.parametrize("way", ["map", "sweep", "executor"])
def test_written_files_can_be_declined(way: str) -> None:
    def write(name: str) -> None:
        Path(name).touch()

    outputs = {"written": False}
    if way == "map":
        list(volley.map(write, ["a.txt"], outputs=outputs))
    elif way == "sweep":
        volley.sweep(write, {"name": ["a.txt"]}, outputs=outputs).wait(check=True)
    else:
        with volley.Executor(1, timeout=600, outputs=outputs) as executor:
            executor.submit(write, "a.txt").result()
    assert os.listdir() == [".volley"]


def test_executor_leaves_the_keywords_of_a_call_to_its_function() -> None:
    with volley.Executor(1, warnings={"all": "error"}) as executor:
        assert executor.submit(dict, warnings=1, edition=2).result() == {"warnings": 1, "edition": 2}
    assert executor.warnings == []
