# SPDX-License-Identifier: Apache-2.0
"""Reads and seeds the random generators of Python, NumPy and PyTorch, and imports none of the libraries."""

from __future__ import annotations

import hashlib
import json
import random
import struct
import sys
from types import MethodType
from typing import Any

# A seed above this comes from the system's entropy, and not from a program.
MAX_CHOSEN_SEED = 2**32
_CLASSES = (("random", "Random"), ("numpy.random", "Generator"), ("numpy.random", "RandomState"), ("torch", "Generator"))

_has_seeded_random = False


def is_generator(value: object) -> bool:
    kind = type(value)  # isinstance would wake a lazy proxy
    classes = tuple(getattr(sys.modules.get(module), name, ()) for module, name in _CLASSES)
    return issubclass(kind, classes) and not issubclass(kind, random.SystemRandom)


def is_seed_sequence(value: object) -> bool:
    """`digest_state`, `reseed` and `move_on` also take these, for what their spawn() returns."""
    return type(value) is getattr(sys.modules.get("numpy.random"), "SeedSequence", None)


def find_global(library: str) -> Any:
    """Return the generator behind the functions of "random", "numpy.random" or "torch", or None before the import."""
    module = sys.modules.get(library)
    if library == "torch":
        return getattr(module, "default_generator", None)
    return getattr(getattr(module, "shuffle", None), "__self__", None)


def is_global_seeded(library: str) -> bool:
    generator = find_global(library)
    if generator is None:
        return False
    if library == "torch":
        return bool(generator.initial_seed() <= MAX_CHOSEN_SEED)
    return _has_seeded_random if library == "random" else generator._bit_generator._seed_seq is None


def watch_seed() -> None:
    """Note calls of random.seed from now on. Unlike the other libraries, it keeps no trace of them."""

    def seed(generator: random.Random, a: Any = None, version: int = 2) -> None:
        global _has_seeded_random
        _has_seeded_random = a is not None
        generator.seed(a, version)

    seed.__doc__ = random.seed.__doc__
    if getattr(random.seed, "__func__", None) is random.Random.seed:
        random.seed = MethodType(seed, find_global("random"))


def digest_state(generator: Any) -> bytes:
    if isinstance(generator, random.Random):
        state = generator.getstate()
    elif is_seed_sequence(generator):
        state = generator.state
    elif hasattr(generator, "manual_seed"):
        state = generator.get_state()
    else:
        state = generator._bit_generator.state
    return hashlib.sha256(json.dumps(state, default=lambda array: array.tolist()).encode()).digest()


def reseed(generator: Any, key: bytes) -> None:
    """Give a generator the stream of a key, in place, since others may refer to it."""
    digest = hashlib.sha256(key).digest()
    words = struct.unpack("<8I", digest)
    if isinstance(generator, random.Random):
        generator.seed(int.from_bytes(digest, "little"))
    elif is_seed_sequence(generator):
        generator.__init__(generator.entropy, spawn_key=words, pool_size=generator.pool_size)
    elif generator is find_global("torch"):
        sys.modules["torch"].manual_seed(words[0])  # those of the GPUs too
    elif hasattr(generator, "manual_seed"):
        generator.manual_seed(words[0])
    elif hasattr(generator, "seed") and type(generator._bit_generator).__name__ == "MT19937":
        generator.seed(words)
    else:
        generator._bit_generator.__init__(words)  # unlike a new state, this also changes what spawn() returns


def move_on(generator: Any) -> None:
    """Leave the stream of which a task has got a copy, for one that follows from it."""
    reseed(generator, b"after " + digest_state(generator))
