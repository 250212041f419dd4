# SPDX-License-Identifier: Apache-2.0
"""A task's calls while its worker is replaced."""

import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

import volley


@pytest.mark.quick
def test_first_commit_is_sent_again_to_the_next_worker(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VOLLEY_SOCKET", "socket")
    with ThreadPoolExecutor(1) as task, socket.socket(socket.AF_UNIX) as worker:
        worker.bind("socket")
        worker.listen()
        worker.settimeout(60)
        number = task.submit(volley.commit, 3)
        for reply in (b"", b'{"checkpoint": 7}\n'):
            with worker.accept()[0] as connection:
                connection.settimeout(60)
                assert b'"step":3' in connection.recv(1000)
                connection.sendall(reply)
        assert number.result(60) == 7
