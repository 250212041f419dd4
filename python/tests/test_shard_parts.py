# SPDX-License-Identifier: Apache-2.0
"""Programs that are not warm, and write a Parquet file for their shard."""

import sys
from pathlib import Path

import pyarrow.parquet as pq
import pytest

import volley

PROGRAM = """
import csv, os, sys
records = [(int(record["id"]), int(record["n"])) for record in csv.DictReader(open(sys.argv[1]))]
import pyarrow as pa, pyarrow.parquet as pq
pq.write_table(pa.Table.from_pylist([row | {"job": os.environ["VOLLEY_JOB_ID"]} for row in %s]), os.environ["VOLLEY_PART"])
"""


def run_shards(numbers, command=(sys.executable, "program.py", "{records}")):
    Path("in.csv").write_text("id,n\n" + "".join(f"{key},{n}\n" for key, n in enumerate(numbers)))
    space = {"over": "in.csv", "shard": {"rows": 3}, "onError": "skip"}
    job = volley.run({"name": "shards", "command": list(command), "map": space, "results": {"to": "out", "writer": "tasks"}})
    return sorted((*list(row.values())[:-1], row["job"] == str(job.id)) for row in pq.read_table("out").to_pylist())


def test_rows_that_repeat_a_field_are_reused_by_record():
    Path("program.py").write_text(PROGRAM % '[{"id": key, "copy": i} for key, n in reversed(records) for i in range(n)]')
    assert run_shards([2, 0, 1, "bad", 1]) == [(0, 0, True), (0, 1, True), (2, 0, True), (4, 0, True)]
    assert run_shards([1, 0, 1, 1, 1]) == [(0, 0, True), (2, 0, False), (3, 0, True), (4, 0, False)]


def test_other_rows_keep_their_shard_whole():
    Path("program.py").write_text(PROGRAM % '[{"sum": sum(n for _, n in records)}]')
    assert run_shards([1, 2, 4, 8, "bad", 32]) == [(7, True), (40, True)]
    assert run_shards([1, 3, 4, 8, "bad", 32]) == [(8, True), (40, False)]


@pytest.mark.parametrize("line, cause", [("true", "did not write"), ('echo a,b > "$VOLLEY_PART"', "not a whole Parquet file")])
def test_missing_or_damaged_part_is_named(line, cause):
    with pytest.raises(volley.VolleyError, match=cause):
        run_shards([1, 2, 3], ["sh", "-c", line, "{records}"])
