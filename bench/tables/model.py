# SPDX-License-Identifier: Apache-2.0
"""A stand-in for a model that makes embeddings, and a warm program that serves it: `model.py LAYERS`."""

import functools
import json
import os
import socket
import sys
from typing import Any

import numpy as np

WIDTH = 768
BATCH = 250


@functools.cache
def weights() -> Any:
    return np.random.default_rng(0).standard_normal((WIDTH, WIDTH), dtype=np.float32) / 20


def embed(ids: list[int], layers: int) -> Any:
    vectors = np.sin(np.outer(np.array(ids) + 1, np.arange(1, WIDTH + 1) ** 0.5)).astype(np.float32)
    for _ in range(layers):
        vectors = np.tanh(vectors @ weights())
    return vectors


def serve(layers: int) -> None:
    with socket.socket(socket.AF_UNIX) as worker:
        worker.connect(os.environ["VOLLEY_SOCKET"])
        worker.sendall(b'{"next": %d}\n' % BATCH)
        for line in map(json.loads, worker.makefile("rb")):
            if "records" not in line:
                raise SystemExit(line.get("error"))
            vectors = embed([record["id"] for record in line["records"]], layers)
            answer = {"first": line["first"], "rows": [{"embedding": v} for v in vectors.tolist()], "next": BATCH}
            worker.sendall(json.dumps(answer).encode() + b"\n")


if __name__ == "__main__":
    serve(int(sys.argv[1]))
