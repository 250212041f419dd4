# SPDX-License-Identifier: Apache-2.0
"""The work of the comparison, and the warm program that does it for volley.

Arguments: records in a batch, batches under way, and a file to which it appends its CPU seconds.
"""

import json
import os
import socket
import sys
import time
from typing import Any


def work(record: dict[str, Any]) -> dict[str, Any]:
    return {"length": len(record["text"])}


def work_on_all(records: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [work(record) for record in records]


def work_on_line(line: str) -> str:
    return json.dumps(work(json.loads(line))) + "\n"


def main() -> None:
    batch, under_way = int(sys.argv[1]), int(sys.argv[2])
    encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
    decode = json.JSONDecoder().raw_decode
    with socket.socket(socket.AF_UNIX) as worker:
        worker.connect(os.environ["VOLLEY_SOCKET"])
        worker.sendall(b'{"next":%d}\n' % batch * under_way)
        for line in worker.makefile("rb", 1 << 18):
            message = decode(line.decode())[0]
            if "records" not in message:
                break
            rows = encode(work_on_all(message["records"])).encode()
            worker.sendall(b'{"first":%d,"rows":%s,"next":%d}\n' % (message["first"], rows, batch))
    with open(sys.argv[3], "a", encoding="ascii") as file:
        print(time.process_time(), file=file)


if __name__ == "__main__":
    main()
