# SPDX-License-Identifier: Apache-2.0
"""Prints pickles.tsv: an expression, its JSON, the type of its innermost values, and its pickle. It needs NumPy, pandas and PyTorch."""

import base64
import pickle

IMPORTS = """
import collections, decimal, pathlib, uuid, zoneinfo, numpy as np, pandas as pd, torch
from datetime import *
berlin = zoneinfo.ZoneInfo("Europe/Berlin")
"""
CASES = r"""
np.array([0.1, np.nan, -np.inf], "f4") | [0.1,"NaN","-Infinity"] | float32
np.arange(6, dtype="u1").reshape(2, 3).T | [[0,3],[1,4],[2,5]] | uint8
np.arange(8, dtype="i2").reshape(2, 2, 2).transpose(1, 0, 2) | [[[0,1],[4,5]],[[2,3],[6,7]]] | int16
np.arange(6, dtype="i2").reshape(1, 2, 3).repeat(2, 0).transpose(1, 2, 0) | [[[0,0],[1,1],[2,2]],[[3,3],[4,4],[5,5]]] | int16
np.array([-2, 0, 3], ">i4")[::2] | [-2,3] | int32
np.zeros((0, 4), "f2") | [] | float16
np.uint64(2**64 - 1) | 18446744073709551615 | uint64
np.array(True) | true | bool
np.array(["é", "cat"]) | ["é","cat"] | text
np.array([["a", None], ["b", "c"]], object).T | [["a","b"],[null,"c"]] | text
np.array(["1969-12-31T23:59:59.000000001", "NaT"], "M8[ns]") | ["1969-12-31T23:59:59.000000001",null] | timestamp
np.datetime64("2024-02-29") | "2024-02-29" | date
torch.arange(6).reshape(2, 3)[:, 1:].T | [[1,4],[2,5]] | int64
torch.tensor(1.5, dtype=torch.bfloat16) | 1.5 | float32
torch.nn.Parameter(torch.ones(1).half()) | [1.0] | float16
[b"\xff", bytearray()] | ["/w==",""] | bytes
(-1, 300, -2**40) | [-1,300,-1099511627776] | int64
("cat", [0.5]) | {"0":"cat","1":[0.5]} | -
{1: {2}, "other": 1j, "n": collections.Counter("aa")} | {"1":[2],"other":null,"n":{"a":2}} | -
[decimal.Decimal("-1.50"), decimal.Decimal("1E-7"), decimal.Decimal("2E+2")] | ["-1.50","0.0000001","200"] | decimal
date(1, 2, 3) | "0001-02-03" | date
time(1, 2, 3, 4) | "01:02:03.000004" | time
timedelta(minutes=-1.5) | -90.0 | float64
datetime(2025, 1, 1, tzinfo=timezone(timedelta(hours=-5))) | "2025-01-01T05:00:00Z" | timestamp
[datetime(2025, 10, 26, 2, tzinfo=berlin, fold=n) for n in (0, 1)] | ["2025-10-26T00:00:00Z","2025-10-26T01:00:00Z"] | timestamp
datetime(2025, 10, 26, 12, tzinfo=berlin) | "2025-10-26T11:00:00Z" | timestamp
pd.Timestamp("2025-01-02 03:04", tz=berlin) | "2025-01-02T02:04:00Z" | timestamp
pathlib.Path("/a", "b.jpg") | "/a/b.jpg" | text
uuid.UUID(int=2**127) | "80000000-0000-0000-0000-000000000000" | uuid
np.array([1j]) | - | -
(cycle := [], cycle.append(cycle)) | - | -
[[[[0] * 99] * 99] * 99] * 99 | - | -
np.zeros((10**7, 10**7, 0)) | - | -
"""

names = {}
exec(IMPORTS, names)
for case in CASES.strip().splitlines():
    cells = case.split(" | ")
    print(*cells, base64.b64encode(pickle.dumps(eval(cells[0], names), 5)).decode(), sep="\t")
