# SPDX-License-Identifier: Apache-2.0
"""Three tasks for a limit of 256 MiB, by their index: two that only look large, and one that is.

The first two hold what they have until the last has ended, so they run when it is killed.
The argument is the number of seconds for which the last holds its memory.
"""

import mmap
import os
import socket
import sys
import tempfile
import threading
import time
from pathlib import Path

MIB = 1 << 20
ADDRESS = "\0memory.py"


def outlive_children() -> None:
    with socket.socket(socket.AF_UNIX) as peer:
        while peer.connect_ex(ADDRESS) != 0:
            time.sleep(0.1)
        peer.recv(1)


def map_file() -> None:
    with tempfile.TemporaryFile() as file:
        file.truncate(700 * MIB)
        with mmap.mmap(file.fileno(), 0, flags=mmap.MAP_PRIVATE) as weights:
            assert weights[0] == 0
            outlive_children()


def start_threads() -> None:
    for _ in range(64):
        threading.Thread(target=threading.Event().wait, daemon=True).start()
    outlive_children()


def fill_children() -> None:
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(ADDRESS)
        server.listen()
        peers = [server.accept() for _ in range(2)]
    filled, tell_filled = os.pipe()
    released, release = os.pipe()
    for _ in range(4):
        if os.fork() == 0:
            os.close(release)
            with mmap.mmap(-1, 150 * MIB, flags=mmap.MAP_PRIVATE | mmap.MAP_POPULATE):
                os.close(tell_filled)
                os.read(released, 1)
            os._exit(0)
    os.close(tell_filled)
    os.read(filled, 1)
    time.sleep(float(sys.argv[1]))
    os.close(release)
    for _ in range(4):
        assert os.wait()[1] == 0
    for peer, _ in peers:
        peer.close()


def find_enforcer() -> str:
    cgroup = Path("/proc/self/cgroup").read_text().strip().removeprefix("0::")
    limit = Path(f"/sys/fs/cgroup{cgroup}/memory.max")
    has_limit = limit.exists() and limit.read_text().strip() == str(256 * MIB)
    return "cgroup" if has_limit else "sampler"


print(f"limited by the {find_enforcer()}", flush=True)
[map_file, start_threads, fill_children][int(os.environ["VOLLEY_INDEX"])]()
