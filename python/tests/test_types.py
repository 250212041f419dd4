# SPDX-License-Identifier: Apache-2.0
"""Types on their way through rows of JSON, and the identities of values from libraries."""

import base64
import copy
import dataclasses
import datetime
import json
import os
import pickle
import subprocess
import sys
from decimal import Decimal
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

import volley
from volley import _results
from volley._pickling import decode_value
from volley._worker import _encode_row

MOMENT = datetime.datetime(1960, 1, 2, 3, 4, 5, 6000)


def test_results_of_a_map_are_typed_columns():
    @dataclasses.dataclass
    class Box:
        corner: object

    def segment(n):
        side = 640 if n else 2  # a second copy would not fit a row
        score = np.float32(0.1) if n else float("nan")
        return {"mask": np.eye(side, dtype="u1"), "score": score, "boxes": [Box(np.ones(2, "f2"))], "raw": b"\xff", "at": MOMENT}

    returned = list(volley.map(segment, np.arange(2, dtype="i2"), concurrency=1, results={"to": "out"}))
    table = pq.read_table("out").sort_by("item").flatten()
    boxes = pa.list_(pa.struct({"corner": pa.list_(pa.float16())}))
    assert table.schema.types[2:] == [pa.int16(), pa.list_(pa.list_(pa.uint8())), pa.float32(), boxes, pa.binary(), pa.timestamp("us")]
    for row, result in zip(table.to_pylist(), returned, strict=True):
        assert row["valuePickle"] and row["value.boxes"] == [{"corner": [1, 1]}]
        for name in "mask", "score", "raw", "at":
            np.testing.assert_equal(row["value." + name], result[name])


def test_columns_from_parquet_keep_their_types(monkeypatch):
    values = {
        pa.int8(): -128,
        pa.uint32(): 2**32 - 1,
        pa.uint64(): 2**64 - 1,
        pa.float16(): np.float16(-0.1),
        pa.float32(): 0.1,
        pa.float64(): float("inf"),
        pa.bool_(): None,
        pa.large_string(): "NaN",
        pa.binary(): b"",
        pa.binary(2): b"\0\xff",
        pa.uuid(): bytes(range(16)),
        pa.decimal128(5, 2): Decimal("-999.90"),
        pa.decimal256(50, 20): Decimal("1.00000000000000000001"),
        pa.date32(): MOMENT.date(),
        pa.time32("ms"): MOMENT.time(),
        pa.timestamp("ns", "Asia/Tokyo"): MOMENT,
        pa.duration("ms"): 5,
        pa.dictionary(pa.int32(), pa.string()): "cat",
        pa.list_(pa.float64()): [0.5] * 40,
        pa.map_(pa.int32(), pa.binary()): [(7, b"x")],
        pa.struct({"bytes": pa.binary(), "at": pa.list_(pa.timestamp("us"))}): {"bytes": b"\xff", "at": []},
    }
    columns = {f"c{n}": pa.array([None, value], kind) for n, (kind, value) in enumerate(values.items())}
    given = pa.table({"id": [0, 1], "fixed": pa.array([[1, 2], [3, 4]], pa.list_(pa.uint8(), 2)), **columns})
    gaps = pa.array([None, [1]], pa.list_(pa.int8(), 1))  # which pyarrow cannot read with that type
    pq.write_table(given.append_column("gaps", gaps), "in.parquet")
    space = {"over": "in.parquet", "serve": "lines", "shard": {"rows": 2}}
    job = volley.run({"run": """while read -r line; do echo '{"n": 1}'; done""", "map": space, "results": {"to": "out"}})
    monkeypatch.setattr(_results, "_MAX_EAGER_BYTES", 0)
    last = job.results(where="id == 1")
    for table, want in (pq.read_table("out"), given), (last.arrow(), given[1:]):
        assert table.select(given.column_names).schema.types == want.schema.types
        assert table.select(given.column_names).to_pylist() == want.to_pylist()
    assert type(last) is not volley.Results, "arrow() has parsed the JSON"
    assert last[0]["n"] == 1


@pytest.mark.quick
@pytest.mark.parametrize("use", [len, list, repr, json.dumps, copy.deepcopy, lambda rows: [0] + rows, lambda rows: [{"n": 1}] == rows])  # noqa: RUF005, SIM300
def test_large_results_behave_as_a_list(use, monkeypatch):
    Path("rows").write_text('{"n":1}\n')
    monkeypatch.setattr(_results, "_MAX_EAGER_BYTES", 0)
    monkeypatch.setattr(volley.Results, "_export", lambda *_: Path("rows").open("rb"))  # noqa: SIM115
    assert use(volley.Results([], ".")) == use([{"n": 1}])


def test_worker_writes_embeddings_as_python_does():
    floats = np.random.default_rng(0).integers(2**32, size=(2, 2000), dtype="u4").view("f4")
    floats[~np.isfinite(floats)] = -0.0
    np.save("floats.npy", floats)
    Path("in.txt").write_text("one\n")
    Path("warm.py").write_text("import numpy, volley\nfor batch in volley.items(): batch.done([numpy.load('floats.npy')])")
    keys = {"command": [sys.executable, "warm.py"], "env": {"PYTHONPATH": Path(volley.__file__).parents[1]}}
    volley.run({**keys, "map": {"over": "in.txt", "serve": True}, "results": {"to": "out", "format": "jsonl"}})
    assert json.dumps(floats.tolist(), separators=(",", ":")) in next(Path("out").glob("*.jsonl")).read_text()


@pytest.mark.quick
def test_large_result_points_to_batches():
    with pytest.raises(ValueError, match="map_batches"):
        _encode_row(bytes(1 << 20), {})


@pytest.mark.long
def test_views_of_tensors_fit_a_row():
    torch = pytest.importorskip("torch")
    view = torch.rand(1000, 768, requires_grad=True)[5]
    loaded = pickle.loads(base64.b64decode(json.loads(_encode_row(view, {}))["valuePickle"]))
    assert torch.equal(loaded, view) and loaded.requires_grad
    repeated = torch.ones(1).expand(10**9)
    assert decode_value("value", json.loads(_encode_row(repeated, {})), {}).shape == repeated.shape


IDENTITIES = """
import torch
from sklearn.feature_extraction.text import TfidfVectorizer
from volley._pickling import to_pickled_row
from volley._survey import Survey
torch.manual_seed(0)
model = torch.nn.Linear(2, 2)
model.layers = set("abcdef")
for value in model, *torch.eye(2), torch.eye(2).to_sparse(), TfidfVectorizer(stop_words=["the"]).fit(["the cat"]):
    print(Survey().digest(lambda: value).hex(), to_pickled_row("item", value, {}))
"""


@pytest.mark.long
def test_models_have_one_identity_in_each_run():
    pytest.importorskip("torch")
    pytest.importorskip("sklearn")
    first, second = (subprocess.check_output([sys.executable, "-c", IDENTITIES], env=os.environ | {"PYTHONHASHSEED": n}) for n in "12")
    assert first == second and len(set(first.split())) == 10
