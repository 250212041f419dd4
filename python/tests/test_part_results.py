# SPDX-License-Identifier: Apache-2.0
"""Reading a table that tasks have written, through the real program."""

import shutil
from pathlib import Path

import numpy as np
import pyarrow as pa
import pytest

import volley


def test_rows_keep_their_types_and_missing_ones_are_explained(capfd, monkeypatch):
    def split(batch):
        assert 3 not in batch["id"]
        return {"word": [["a", "b"][:n] for n in batch["id"]], "mask": np.ones((len(batch["id"]), 1, 2), np.uint8)}

    source = pa.table({"id": [0, 1, 2, 3], "page": ["x" * 2000] * 4})
    with pytest.warns(UserWarning, match="1 of 4 records"):
        job = volley.map_batches(split, source, to="out", keep=["id"], explode=["word"], errors="skip", concurrency=1)
    assert "time: reading" not in capfd.readouterr().err
    monkeypatch.setattr("volley._job._MAX_EAGER_RECORDS", 0)
    results = job.results()
    table = results.arrow()
    assert table.column_names == ["index", "id", "word", "mask", "state", "error"]
    assert table["mask"].type == pa.list_(pa.list_(pa.uint8(), 2), 1)
    assert table.to_pylist() == list(results)
    assert [(row["id"], row["word"]) for row in results] == [(1, "a"), (2, "a"), (2, "b"), (3, None)]
    best = results.best(by="-word").pandas()
    assert (list(best["word"]), best["mask"][0][0].dtype) == (["b"], np.uint8)

    following = volley.run({"name": "next", "run": "true", "map": {"over": {"job": job.name}}})
    assert [row["word"] for row in following.results()] == ["a", "a", "b"]

    next(Path("out").glob("*.parquet")).unlink()
    with pytest.raises(volley.VolleyError, match="no longer in"):
        results.arrow()
    shutil.rmtree("out")
    with pytest.raises(volley.VolleyError, match="cannot be reached from this machine"):
        results.arrow()
