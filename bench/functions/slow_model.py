# SPDX-License-Identifier: Apache-2.0
"""A model that takes two seconds to load, once in each process, and no time to use."""

import functools
import time
from typing import Any


@functools.cache
def load_model() -> Any:
    time.sleep(2)
    return len


def label(text: str) -> Any:
    return load_model()(text)


def label_batch(texts: list[str]) -> list[Any]:
    return [label(text) for text in texts]
