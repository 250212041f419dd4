# SPDX-License-Identifier: Apache-2.0
"""The data of the guides in examples/inference, their work as plain loops, and the comparison of the tables."""

import io
import os
import random
import sys
import tarfile
from pydoc_data.topics import topics

import duckdb
import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.fs
import pyarrow.parquet as pq
from PIL import Image

sys.path.insert(0, ".")
s3 = pyarrow.fs.S3FileSystem(endpoint_override=os.environ["AWS_ENDPOINT_URL_S3"], region="us-east-1")


def add_photos(shard, count):
    """Crops of the two photos that come with scikit-learn. One of shard 0 is cut off."""
    from sklearn.datasets import load_sample_images

    photos, rng = [Image.fromarray(pixels) for pixels in load_sample_images().images], random.Random(shard)
    with s3.open_output_stream(f"photos/{shard:04}.tar") as file, tarfile.open(fileobj=file, mode="w|") as tar:
        for n in range(count):
            x, y, jpg = rng.randrange(300), rng.randrange(150), io.BytesIO()
            rng.choice(photos).crop((x, y, x + 320, y + 256)).save(jpg, "JPEG")
            member = tarfile.TarInfo(f"{shard}-{n}.jpg")
            member.size = 900 if (shard, n) == (0, 7) else jpg.tell()
            tar.addfile(member, io.BytesIO(jpg.getvalue()))


def loop_over_photos():
    from label import Labeller, decode

    model, keys, pixels, frames = Labeller(), [], [], []

    def label_batch():
        frames.append(pd.DataFrame({"__key__": keys} | {name: column.numpy() for name, column in model(np.stack(pixels)).items()}))
        del keys[:], pixels[:]

    for shard in s3.get_file_info(pyarrow.fs.FileSelector("photos")):
        with s3.open_input_stream(shard.path, buffer_size=8 << 20) as file, tarfile.open(fileobj=file, mode="r|") as tar:
            for member in tar:
                if len(keys) == 16:
                    label_batch()
                try:
                    pixels.append(decode({"jpg": tar.extractfile(member).read()}))
                except OSError:
                    continue
                keys.append(member.name.removesuffix(".jpg"))
    label_batch()
    pd.concat(frames).to_parquet("../by-hand.parquet")


def compare_photos():
    got, want = pd.read_parquet("labels/v1", filesystem=s3), pd.read_parquet("../by-hand.parquet")
    got, want = (frame.set_index("__key__").sort_index()[["label", "score"]] for frame in (got, want))
    pd.testing.assert_frame_equal(got, want, atol=1e-4)


def add_texts(shard, count):
    """Paragraphs of Python's manual."""
    paragraphs = [paragraph for topic in topics.values() for paragraph in topic.split("\n\n") if 40 < len(paragraph) < 400]
    os.makedirs("texts", exist_ok=True)
    columns = {"id": [f"{shard}-{n}" for n in range(count)], "text": random.Random(shard).choices(paragraphs, k=count)}
    pq.write_table(pa.table(columns), f"texts/{shard}.parquet")


def loop_over_texts():
    from embed import Embedder

    model, table = Embedder("sentence-transformers/all-MiniLM-L6-v2"), pq.read_table("texts")
    vectors = np.concatenate([model(batch.to_pydict())["embedding"] for batch in table.to_batches(256)])
    pq.write_table(table.append_column("embedding", pa.FixedSizeListArray.from_arrays(vectors.ravel(), 384)), "../by-hand.parquet")


def compare_texts():
    want = pd.read_parquet("../by-hand.parquet").sort_values("id")
    for got in (pd.read_parquet("embeddings").sort_values("id"), duckdb.sql("FROM 'embeddings/*.parquet' ORDER BY id").df()):
        assert list(got["text"]) == list(want["text"])
        np.testing.assert_allclose(np.stack(got["embedding"]), np.stack(want["embedding"]), atol=1e-4, strict=True)


globals()[sys.argv[1]](*map(int, sys.argv[2:]))
