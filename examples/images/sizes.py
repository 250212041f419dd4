# SPDX-License-Identifier: Apache-2.0
"""A warm program in Python. Put your own model into work()."""

import json
import os
import socket
from typing import Any

BATCH = 16


def work(record: dict[str, Any]) -> dict[str, Any]:
    return {"bytes": os.path.getsize(record["path"])}


def main() -> None:
    # Load the model here: the first "next" says that the program is ready.
    with socket.socket(socket.AF_UNIX) as worker:
        worker.connect(os.environ["VOLLEY_SOCKET"])

        def send(line: dict[str, Any]) -> None:
            worker.sendall(json.dumps(line).encode() + b"\n")

        send({"next": BATCH})
        for line in map(json.loads, worker.makefile("rb")):
            if "error" in line:
                raise SystemExit(line["error"])
            if "end" in line:
                break
            rows = []
            for record in line["records"]:
                try:
                    rows.append(work(record))
                except OSError as error:
                    rows.append({"error": str(error)})
            send({"first": line["first"], "rows": rows, "next": BATCH})


if __name__ == "__main__":
    main()
