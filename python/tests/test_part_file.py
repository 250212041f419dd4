# SPDX-License-Identifier: Apache-2.0
import os
import shutil
import sys
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from volley._batches.part_file import PartFile
from volley._batches.rows import Rows
from volley._batches.writeback import Writeback

pytestmark = pytest.mark.quick


@pytest.mark.parametrize(
    ("column", "has_dictionary"),
    [
        (pa.array(range(1000)), False),
        (pa.array(f"photos/{n}.jpg" for n in range(1000)), False),
        (pa.array(n % 200 for n in range(1000)), True),
        (pa.array(["cat", "dog", None] * 300), True),
        (pa.array(range(20)), True),
        (pa.array([n] for n in range(1000)), True),
        (pa.array([b"caf\xe9"] * 1000).view(pa.string()), True),
    ],
    ids=["ids", "paths", "classes", "labels", "too few to tell", "lists", "no UTF-8"],
)
def test_only_columns_that_may_repeat_get_a_dictionary(column, has_dictionary):
    table = pa.table({"a": column})
    part = PartFile(".", Writeback())
    for first in range(0, len(table), 10):
        part.append(Rows(range(first, first + 10), table[first : first + 10]))
    file = pq.ParquetFile(part.close()["path"])
    assert file.metadata.row_group(0).column(0).has_dictionary_page == has_dictionary
    assert file.read() == table


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux gets advice")
@pytest.mark.parametrize(("stage", "later_offsets"), [(os.link, [0, 0]), (shutil.copy, [])])
def test_only_linked_parts_leave_the_cache(monkeypatch, stage, later_offsets):
    offsets = []
    monkeypatch.setattr(os, "posix_fadvise", lambda descriptor, offset, length, advice: offsets.append(offset))
    writeback = Writeback()
    for name in ("first", "second"):
        Path(name).write_bytes(bytes(100))
        writeback.advise_kernel(name, 10)
    stage("first", "in the table")
    os.remove("first")
    writeback.advise_kernel("second", 20)
    writeback.advise_kernel("second", 30)
    assert offsets == [10, 10, *later_offsets]
    assert not [link for link in Path("/proc/self/fd").iterdir() if link.resolve().name.startswith("first")]
