# SPDX-License-Identifier: Apache-2.0
"""What a function has written is whole when it is delivered."""

import gzip
import subprocess
import sys
from pathlib import Path

import pytest

LOGGERS = {
    "buffer": """
files = {}
def log(name): files.setdefault(name, open(name, "w")).write("whole")
""",
    "compressor": """
import gzip
files = {}
def log(name): files.setdefault(name, gzip.open(name, "wt")).write("whole")
""",
    "daemon thread": """
import queue, threading, time
entries = queue.Queue()
def write():
    while name := entries.get():
        time.sleep(0.3)
        with open(name, "a") as file: file.write("ole")
threading.Thread(target=write, daemon=True).start()
def log(name):
    with open(name, "w") as file: file.write("wh")
    entries.put(name)
""",
    "exit handler": """
import atexit, pathlib
def log(name): atexit.register(pathlib.Path(name).write_text, "whole")
""",
}
CALLS = {
    "map": "list(volley.map(logger.log, names, concurrency=1))",
    "workdir": "list(volley.map(logger.log, names, workdir='.'))",
    "async": "async def log(name): logger.log(name)\nlist(volley.map(log, names))",
    "batches": "volley.map_batches(lambda b: [{'x': logger.log(b['name'][0])}], [{'name': n} for n in names], to='rows', batch=1)",
    "executor": "with volley.Executor(os.cpu_count() + 1) as pool: list(pool.map(logger.log, names))",
}
NAMES = ["a.out", "b.out", "c.out"]


def run_script(logger: str, call: str) -> subprocess.CompletedProcess[str]:
    Path("logger.py").write_text(logger)
    Path("script.py").write_text(f"import os, volley, logger\nnames = [letter + '.out' for letter in 'abc']\n{call}")
    return subprocess.run([sys.executable, "-B", "script.py"], capture_output=True, text=True)


@pytest.mark.parametrize(
    ("logger", "call"),
    [*((logger, "map") for logger in LOGGERS), ("exit handler", "workdir"), ("compressor", "async")]
    + [(logger, call) for logger in ("compressor", "daemon thread") for call in ("batches", "executor")],
)
def test_files_arrive_whole(logger: str, call: str) -> None:
    ended = run_script(LOGGERS[logger], CALLS[call])
    assert ended.returncode == 0, ended.stderr
    unpack = gzip.decompress if logger == "compressor" else bytes
    assert [unpack(Path(name).read_bytes()) for name in NAMES] == [b"whole"] * len(NAMES)


def test_open_file_does_not_cost_a_process_for_each_task() -> None:
    call = "print(len({*volley.map(lambda name: logger.log(name) or os.getpid(), names, concurrency=1)}))"
    assert run_script(LOGGERS["buffer"], call).stdout == "1\n"


def test_map_fails_if_its_process_dies_before_the_files_are_whole() -> None:
    logger = LOGGERS["compressor"] + "import atexit, os\nif 'VOLLEY_SOCKET' in os.environ: atexit.register(os._exit, 3)"
    for _ in range(2):  # the second run must not find it done
        ended = run_script(logger, CALLS["map"])
        assert ended.returncode == 1 and "may be cut" in ended.stderr
        assert list(Path().glob("*.out")) == []
