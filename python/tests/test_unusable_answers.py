# SPDX-License-Identifier: Apache-2.0
"""A kept answer that the program cannot use is bought anew or named, and no other is paid for twice."""

import collections
import http.server
import json
import re
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from volley._connection import call, find_program

STYLES = ["function", "async", "batches", "command", "shard", "warm", "array"]
ITEMS = [f"text {number}" for number in range(5)]

PROGRAM = """
import asyncio, json, os, signal, sys, urllib.request

def ask(prompt):
    body = json.dumps({"model": "m", "max_tokens": 9, "messages": [{"role": "user", "content": prompt}]})
    with urllib.request.urlopen(URL + "/v1/chat/completions", body.encode()) as response:
        return json.load(response)["choices"][0]["message"]["content"]

def label(item):
    replies = (ask(question + item) for question in QUESTIONS)
    for reply in list(replies) if PARSES_LATE else replies:
        answer = json.loads(reply)
    if item == KILLS and not os.path.exists(MARK):
        open(MARK, "w").close()
        os.kill(os.getpid(), signal.SIGKILL)
    return answer[KEY]

async def label_async(item):
    return await asyncio.to_thread(label, item)

def label_batch(batch):
    return {"label": [label(item) for item in batch["item"]]}

def to_row(item):
    try:
        return {"label": label(item)}
    except (KeyError, ValueError) as error:
        return {"error": repr(error)}

if STYLE == "command":
    print(json.dumps({"label": label(sys.argv[1])}), file=open(os.environ["VOLLEY_RESULTS"], "w"))
elif STYLE == "array":
    print(label("text " + sys.argv[1]))
elif STYLE == "shard":
    with open(os.environ["VOLLEY_RESULTS"], "w") as rows:
        for line in open(sys.argv[1]):
            print(json.dumps(to_row(line.strip())), file=rows, flush=True)
elif STYLE == "warm":
    for line in sys.stdin:
        print(json.dumps(to_row(json.loads(line)["line"])), flush=True)
else:
    import volley
    needs = {"proxy": {URL: "llm"}, "concurrency": 1, "retries": int(sys.argv[1])} | KEYS
    if STYLE == "batches":
        import pyarrow, pyarrow.parquet
        volley.map_batches(label_batch, pyarrow.table({"item": ITEMS}), batch=8, to="../labels", **needs)
        print(*pyarrow.parquet.read_table("../labels")["label"].to_pylist(), sep="\\n")
    else:
        print(*volley.map(label_async if STYLE == "async" else label, ITEMS, errors="return", **needs), sep="\\n")
"""


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *args):
        pass

    def do_POST(self):
        prompt = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["messages"][0]["content"]
        self.server.bill[prompt] += 1
        is_broken = prompt == self.server.broken and self.server.bill[prompt] == 1
        text = json.dumps({"choices": [{"message": {"content": '{"label": "ca' if is_broken else '{"label": "cat"}'}}]})
        self.wfile.write(f"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n{text}".encode())


class Api(http.server.ThreadingHTTPServer):
    """Its first answer to the prompt `broken` is cut off."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.bill = collections.Counter()
        self.broken = "text 3"

    def list_paid_twice(self):
        return list((self.bill - collections.Counter(set(self.bill))).elements())


@pytest.fixture
def api(monkeypatch):
    Path("project").mkdir()
    monkeypatch.chdir("project")
    call("limit", "create", "llm", "--rate", "1000/1s", "--keep-answers")
    with Api() as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield server
        server.shutdown()


def run_project(api, style, retries, **constants):
    """Return how many labels a run gets, and all that it prints."""
    url = f"http://127.0.0.1:{api.server_port}"
    defaults = {"STYLE": style, "URL": url, "ITEMS": ITEMS, "KEYS": {}, "QUESTIONS": [""], "KEY": "label", "KILLS": None}
    constants = defaults | {"PARSES_LATE": False, "MARK": str(Path("../killed").resolve())} | constants
    Path("main.py").write_text("".join(f"{name} = {value!r}\n" for name, value in constants.items()) + PROGRAM)
    Path("items.txt").write_text("\n".join(constants["ITEMS"]))
    python = [sys.executable, "main.py"]
    job = {
        "command": {"command": [*python, "{line}"], "map": {"over": "items.txt"}},
        "shard": {"command": [*python, "{records}"], "map": {"over": "items.txt", "shard": {"rows": 8}, "onError": "fail"}},
        "warm": {"command": python, "map": {"over": "items.txt", "serve": "lines"}},
        "array": {"command": [*python, "{index}"], "array": len(constants["ITEMS"])},
    }.get(style)
    if job is None:
        done = subprocess.run([*python, str(retries)], capture_output=True, text=True, check=False)
        return done.stdout.split("\n").count("cat"), done.stdout + done.stderr
    job |= {"proxy": {url: "llm"}, "concurrency": 1, "retry": {"attempts": retries + 1}} | constants["KEYS"]
    Path("job.yaml").write_text(json.dumps(job))
    done = subprocess.run([find_program(), "run", "job.yaml"], capture_output=True, text=True, check=False)
    labels = call("results", "job", "-o", "json").count(b'"SUCCEEDED"' if style == "array" else b'"cat"')
    return labels, done.stdout + done.stderr


@pytest.mark.parametrize("style", STYLES)
def test_retry_buys_only_the_last_answer_anew(api, style):
    api.broken = "check text 3"
    for _ in range(2):
        labels, printed = run_project(api, style, retries=1, QUESTIONS=["label ", "check "])
        assert (labels, api.list_paid_twice()) == (5, ["check text 3"]), printed
        assert "limit forget" not in printed


@pytest.mark.parametrize("style", ["function", "command", "array"])
def test_second_retry_buys_the_earlier_answers_anew_too(api, style):
    api.broken = "label text 3"
    labels, printed = run_project(api, style, retries=2, QUESTIONS=["label ", "check "], PARSES_LATE=True)
    assert (labels, api.bill["label text 3"]) == (5, 2), printed
    assert set(api.list_paid_twice()) == {"label text 3", "check text 3"}


@pytest.mark.parametrize("style", STYLES)
def test_parser_that_fails_on_every_record_pays_once(api, style):
    api.broken = None
    labels, printed = run_project(api, style, retries=2, KEY="lable")
    assert (labels, api.list_paid_twice()) == (0, []), printed
    labels, printed = run_project(api, style, retries=2)
    assert (labels, api.list_paid_twice()) == (5, []), printed


@pytest.mark.parametrize("style", ["function", "command", "array"])
def test_retry_after_a_kill_buys_nothing(api, style):
    api.broken = None
    labels, printed = run_project(api, style, retries=2, KILLS="text 3")
    assert (labels, api.list_paid_twice()) == (5, []), printed


@pytest.mark.parametrize("style", ["async", "command", "array"])
def test_next_run_is_a_retry(api, style):
    labels, printed = run_project(api, style, retries=0)
    assert labels == 4
    assert "limit forget" not in printed
    labels, printed = run_project(api, style, retries=0)
    assert (labels, api.list_paid_twice()) == (5, ["text 3"]), printed


@pytest.mark.parametrize("style", ["function", "command", "array"])
def test_first_record_gets_a_new_answer_too(api, style):
    api.broken = "text 0"
    labels, printed = run_project(api, style, retries=2)
    assert (labels, api.list_paid_twice()) == (5, ["text 0"]), printed


@pytest.mark.parametrize("style", STYLES)
def test_without_renewal_the_failure_names_the_answer(api, style):
    labels, printed = run_project(api, style, retries=0 if style == "async" else 1, KEYS={"renewAnswers": False})
    assert labels < 5
    assert api.list_paid_twice() == []
    failures = call("results", "1", "--failed", "-o", "json").decode()
    commands = set(re.findall(r"`volley (limit forget llm \w+)`", failures))
    assert len(commands) == 1, failures
    assert b"forgot answer" in call(*commands.pop().split())
    labels, printed = run_project(api, style, retries=0, KEYS={"renewAnswers": False})
    assert (labels, api.list_paid_twice()) == (5, ["text 3"]), printed
