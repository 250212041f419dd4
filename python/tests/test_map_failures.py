# SPDX-License-Identifier: Apache-2.0
"""What goes wrong around a map reaches the script, and costs no work twice."""

import asyncio
import contextlib
import functools
import os
import pickle
import re
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest
from processes import running, wait_until

import volley
from volley._connection import call, find_program
from volley._failure import Failure
from volley._map_mistakes import warn_of_mistakes


def test_table_that_is_not_written_raises():
    options = {"results": {"to": "labels.jsonl"}, "errors": "return"}
    assert list(volley.map(abs, [-1], **options)) == [1]
    with pytest.raises(volley.JobFailed, match="labels"):
        list(zip([0, 1], volley.map(lambda n: 1 / n, [0, 1], **options), strict=False))
    with pytest.warns(UserWarning, match="no-items"):
        assert list(volley.map(abs, [], **options)) == []


def test_warnings_reach_the_script(capsys):
    Path("vocabulary").write_text("")

    def look(url):
        return os.path.exists("yralubacov"[:: len(url) - 9])

    list(volley.map(look, ["s3://b/k", None], errors="return"))
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("warning: tasks looked in vain for vocabulary")
    list(volley.map(look, ["s3://b/k"]))
    assert "s3:// URLs, whose content is not watched" in capsys.readouterr().err
    assert "item-urls-not-watched" in [finding.kind for finding in volley.job("look").warnings]


KILLED_SCRIPT = """
import os, signal, volley
from volley._connection import _open_connections
def work(n):
    if n == 1 and os.environ["VOLLEY_JOB_ID"] == "1":
        signal.pause()
    return os.environ["VOLLEY_JOB_ID"]
for job in volley.map(work, range(2), concurrency=1):
    print(job, *(connection._process.pid for connection in _open_connections), flush=True)
"""


@pytest.mark.parametrize("has_coordinator", [False, True])
def test_job_of_a_killed_command_does_not_go_on(has_coordinator, tmp_path_factory, monkeypatch):
    with contextlib.ExitStack() as stack:
        if has_coordinator:
            home = tmp_path_factory.mktemp("dev")
            dev = stack.enter_context(running(find_program(), "dev", "--listen=127.0.0.1:0", cwd=home, stdout=subprocess.PIPE))
            monkeypatch.setenv(*next(word for line in dev.stdout for word in line.split() if word.startswith("VOLLEY_ADDR=")).split("="))
        with running(sys.executable, "-c", KILLED_SCRIPT, stdout=subprocess.PIPE) as script:
            os.kill(int(script.stdout.readline().split()[1]), signal.SIGKILL)
            script.kill()
        lines = subprocess.check_output([sys.executable, "-c", KILLED_SCRIPT], text=True).splitlines()
        assert [line.split()[0] for line in lines] == ["1", "2"] and volley.job(1).state == "FAILED"


@pytest.mark.parametrize(
    ("spell", "needs"),
    [(str, {}), pytest.param(os.path.abspath, {}, marks=pytest.mark.long), pytest.param(Path, {"workdir": "."}, marks=pytest.mark.long)],
)
def test_file_of_an_item_counts_only_for_it(spell, needs):
    def read(path):
        return Path(path).read_text() + os.environ["VOLLEY_JOB_ID"]

    def run(**texts):
        for name, text in texts.items():
            Path(f"images/{name}.jpg").write_text(text)
        return list(volley.map(read, map(spell, sorted(Path("images").iterdir())), **needs))

    Path("images").mkdir()
    assert run(a="a", b="b", c="c") == ["a1", "b1", "c1"]
    Path("images/c.jpg").unlink()
    assert run(b="mended", d="d") == ["a1", "mended2", "d2"]


def test_permit_that_expires_in_a_busy_loop_is_not_charged():
    async def prepare(n):
        time.sleep(0.02)  # longer than a permit of a rate per second lasts
        await asyncio.sleep(0)

    call("limit", "create", "pace", "--rate=200/1s")
    call("limit", "create", "budget", "--rate=20/1d", "--burst=20")
    assert len(list(volley.map(prepare, range(20), limits=["pace", "budget"], concurrency=1))) == 20
    assert re.search(r"\b20 of 20\b", call("limit", "show", "budget").decode())


@pytest.mark.quick
def test_scratch_folders_of_killed_scripts_go():
    from volley._scratch import _remove_abandoned

    program = "from volley._scratch import *\nwith scratch_folder('.') as folder: print(folder, flush=True); input()"
    with running(sys.executable, "-c", program, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
        folder = Path(script.stdout.readline().strip())
        abandoned = Path(f"{folder}-without-watchdog")
        abandoned.mkdir()
        (abandoned / ".lock").touch()
        of_user = Path(f"{folder}-notes")
        of_user.mkdir()
        _remove_abandoned(os.getcwd())
        assert of_user.exists()
        assert folder.exists() and not abandoned.exists()
        script.kill()
    wait_until(lambda: not folder.exists())


def test_repeated_calls_are_told(capsys):
    assert len(list(volley.map(lambda n: n / 0, range(8), errors="return", concurrency=1))) == 8
    assert "were run again in a new process" in capsys.readouterr().err


class StatusError(Exception):
    def __init__(self, message, *, response):
        super().__init__(message)
        self.response, self.status_code, self.headers = response, 400, {"Authorization": "made-up-key"}
        self.access_token = "made-up-token"
        self.key = "row-7"
        self.body = {"message": message, "code": "too_long"}


@pytest.mark.quick
@pytest.mark.parametrize(("message", "response"), [("no", bytes(5000)), ("no", threading.Lock()), ("語" * 5000, None)], ids=range(3))
def test_large_exception_keeps_its_class(message, response):
    text = Failure.capture(StatusError(message, response=response)).to_text()
    error = Failure.parse(text).to_exception("a test")
    assert len(text.encode()) <= 4096 and isinstance(error, StatusError) and str(error).startswith(message[:100])
    assert (error.status_code, error.body["code"], error.response, error.headers) == (400, "too_long", None, None)
    assert (error.access_token, error.key) == (None, "row-7")


@pytest.mark.quick
@pytest.mark.parametrize("kind", [Exception, KeyError, FileNotFoundError, volley.RemoteError])
def test_large_exception_is_a_remote_error_too(kind):
    error = Failure.parse(Failure.capture(kind("x" * 5000)).to_text()).to_exception("a test")
    for copy in error, pickle.loads(pickle.dumps(error)):
        assert isinstance(copy, kind) and isinstance(copy, volley.RemoteError) and copy.args[0].startswith("xxx")


class Model:
    def __call__(self, texts):
        return texts


@pytest.mark.quick
@pytest.mark.parametrize(
    ("function", "items", "batch", "message"),
    [
        (len, "images/*.jpg", None, "characters"),
        (len, type("DatasetDict", (dict,), {})(test=[]), None, "items['test']"),
        (functools.partial(Model, device="cpu"), ["a"], 32, "function-expects-batches"),
        (Model, ["a"], 32, "function-expects-batches"),
        (lambda x: [len(one) for one in x], ["a"], 32, "batch=32"),
        (lambda x: sum(len(one) for one in x), ["a"], 32, "batch=32"),
        (lambda x: x(), ["a"], 32, None),
        (Model, [["a"]], 32, None),
        (lambda address: address, {"a": 1}, 32, None),
        (functools.partial(int, base=2), ["1"], 32, None),
    ],
)
def test_likely_mistakes(function, items, batch, message, recwarn):
    warn_of_mistakes(function, items, batch)
    found = [str(warning.message) for warning in recwarn]
    assert [message in text and "map_batches" in text for text in found] == ([True] if message else [])


@pytest.mark.quick
def test_warning_points_at_the_call():
    with pytest.warns(UserWarning, match="characters") as caught:
        list(volley.map(len, ""))
    assert caught[0].filename == __file__
