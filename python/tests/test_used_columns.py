# SPDX-License-Identifier: Apache-2.0
"""Which columns a function is certain to take from its batch."""

import functools

import pytest

from volley._batches.used_columns import list_used_columns


class Model:
    def __init__(self, scale=1):
        self.scale = scale

    def __call__(self, batch):
        scale = self.scale
        return {"size": [scale * len(photo) for photo in batch["jpg"]], "key": (scale, batch["__key__"])}

    def caption(self, batch):
        return batch["txt"]

    @staticmethod
    def label(batch):
        return batch["cls"]


class Inherited(Model):
    pass


async def ask(client, batch):
    return await client(batch["txt"])


def fill(batch):
    batch["size"] = batch["jpg"]


def decorate(function):
    @functools.wraps(function)
    def wrapper(*args):
        return function(*args)

    return wrapper


def read_in_class(batch):
    class Row:
        cells = batch

    return Row


@pytest.mark.parametrize(
    ("function", "wanted"),
    [
        (lambda batch: (print("a batch"), batch["a"]), ["a"]),
        (lambda batch: batch["a"] + batch["b"] + batch["a"], ["a", "b"]),
        (lambda batch: [batch["a"][n] for n in batch["b"]], ["a", "b"]),
        (lambda batch: sum(batch["a"][n] for n in range(3)), ["a"]),
        (Model, ["__key__", "jpg"]),
        (Inherited(), ["__key__", "jpg"]),
        (functools.partial(Model, 2), ["__key__", "jpg"]),
        (Model().caption, ["txt"]),
        (Model.label, ["cls"]),
        (functools.partial(ask, None), ["txt"]),
        (lambda batch: batch, None),
        (lambda batch, other=None: (batch, other["a"]), None),
        (lambda batch: (batch, batch["a"]), None),
        (lambda batch: batch.get("a"), None),
        (lambda batch: "a" in batch, None),
        (lambda batch: batch[0], None),
        (lambda batch: batch["a" if __name__ else "b"], None),
        (lambda batch: [batch[name] for name in "ab"], None),
        (lambda batch: lambda: len(batch), None),
        (lambda batch: locals(), None),
        (lambda batch: print(), None),
        (lambda batch: (batch["a"], print("SELECT * FROM batch")), None),
        (fill, None),
        (read_in_class, None),
        (decorate(Model.label), None),
        (len, None),
        (dict, None),
    ],
)
def test_used_columns(function, wanted):
    assert list_used_columns(function) == wanted
