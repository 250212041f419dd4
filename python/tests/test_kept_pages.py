# SPDX-License-Identifier: Apache-2.0
"""A kept page never stands in for a new look, with a server that sends no headers for caches."""

import http.server
import itertools
import json
import shlex
import sys
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

import volley
from volley._connection import call


@pytest.fixture
def address() -> Iterator[str]:
    """Yield the address of a server that answers each request with its number."""
    numbers = itertools.count(1)

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{next(numbers)}\n".encode())

        def do_DELETE(self) -> None:
            self.do_GET()

    call("limit", "create", "shop", "--rate=500/1s", "--keep-answers")
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()


def write_job(address: str, **keys: object) -> str:
    Path("job.yaml").write_text(json.dumps({"proxy": {address: "shop"}, **keys}))
    return "job.yaml"


def to_request(address: str, method: str) -> str:
    program = f"import urllib.request as r; print(int(r.urlopen(r.Request('http://{address}/price', method='{method}')).read()))"
    return shlex.join([sys.executable, "-Sc", program])


def expect_page(address: str, number: int) -> str:
    return f"{to_request(address, 'GET')} | grep -x {number}"


def test_steps_ask_the_server_when_they_poll_or_follow_a_write(address: str) -> None:
    steps = {
        "first": {"run": expect_page(address, 1)},
        "kept": {"run": expect_page(address, 1), "after": "first"},
        "again": {"run": expect_page(address, 2), "after": "kept", "reuse": False},
        "poll": {"run": expect_page(address, 4), "after": "again", "retry": {"every": "1s", "for": "1m"}},
        "write": {"run": to_request(address, "DELETE"), "after": "poll"},
        "read": {"run": expect_page(address, 6), "after": "write"},
    }
    call("run", write_job(address, steps=steps))


def test_steps_of_a_schedule_ask_the_server_unless_an_age_is_chosen(address: str) -> None:
    call("run", write_job(address, name="first", run=expect_page(address, 1)))
    call("schedule", "create", write_job(address, schedule={"cron": "0 0 29 2 *"}, steps={"read": {"run": expect_page(address, 2)}}))
    for _ in range(2):
        call("wait", call("schedule", "run", "job", "--output=name").decode().strip())
        call("limit", "set", "shop", "--answer-age=1d")


def test_map_without_reuse_asks_the_server(address: str) -> None:
    def fetch(path: str) -> int:
        with urllib.request.urlopen(f"http://{address}/{path}") as response:
            return int(response.read())

    for number in (1, 2):
        assert list(volley.map(fetch, ["price"], proxy={address: "shop"}, reuse=False)) == [number]
