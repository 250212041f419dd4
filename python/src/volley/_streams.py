# SPDX-License-Identifier: Apache-2.0
"""Gives each item its own random numbers. Copies of the script's generators would all draw the same.

A stream follows from the generator's state and the item, so a seeded script is reproducible, and a further item runs alone.
"""

from __future__ import annotations

import functools
import importlib
import os
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ._generators import digest_state, find_global, is_generator, is_global_seeded, is_seed_sequence, move_on, reseed
from ._snapshots import Place, list_generators, read_place
from ._sources import find_sources


class _Signs(NamedTuple):
    """Patterns for code that uses the global generator of a library."""

    draws: str
    may_draw: str  # through other libraries
    seeds: str


_NO_DRAW = "(?!seed|default_rng|get_?state|set_?state)[a-z]"
_SEEDS_ALL = r"|set_\w*seed\(|seed_everything\("
_SIGNS = {
    "random": _Signs(rf"(?<![.\w])random(\.| import ){_NO_DRAW}", r"\b\B", r"(?<![.\w])random\.seed\([^)]" + _SEEDS_ALL),
    "numpy.random": _Signs(
        rf"(np|numpy)\.random(\.| import ){_NO_DRAW}",
        r"\.(fit|fit_transform|fit_predict|sample|rvs)\(|train_test_split\(|cross_val",
        r"\.random\.seed\([^)]" + _SEEDS_ALL,
    ),
    "torch": _Signs(r"torch\.(rand|normal|bernoulli|multinomial|poisson)", r"\.(backward|fit|r?sample)\(", r"manual_seed\(" + _SEEDS_ALL),
}
# A module may have been imported before volley.
_SEEDS_AT_IMPORT = r"(?m)^random\.seed\([^)]"
_MAKES_OWN_GENERATOR = r"self\.\w+ = .*(default_rng|Random|RandomState|Generator)\([^)]"

# By the state of generators that have stayed as they were: the functions that have got it.
_functions_by_state: dict[bytes, list[bytes]] = {}


class Streams:
    """The generators of a function, as its tasks find them."""

    def __init__(self, copies: list[Any], places: list[Place], seeds: dict[str, bytes]) -> None:
        self.copies = copies
        """They are pickled together with the function, so they are the objects that it uses."""
        self.places = places
        """Those in local modules, which tasks import."""
        self.seeds = seeds
        """The states of the global generators that the script has seeded, by library."""
        self.salt = b""
        self._starts: list[tuple[Any, bytes]] = []

    def seed_globals(self) -> None:
        for library, seed in self.seeds.items():
            importlib.import_module(library)
            reseed(find_global(library), seed)

    def attach(self, function: object) -> None:
        """Take the generators as they are once the function is loaded, with those that its __init__ has made."""
        members = filter(is_generator, getattr(function, "__dict__", {}).values())
        generators = [*self.copies, *map(read_place, self.places), *map(find_global, self.seeds), *members]
        distinct = {id(generator): generator for generator in generators if is_generator(generator) or is_seed_sequence(generator)}
        self._starts = [(generator, b"%d " % number + digest_state(generator)) for number, generator in enumerate(distinct.values())]

    def begin(self, key: bytes) -> None:
        for generator, start in self._starts:
            reseed(generator, start + self.salt + key)

    def draw_apart(self, function: object) -> None:
        """Give this process streams of its own, where calls have no lasting identity."""
        self.attach(function)
        self.begin(os.urandom(16))

    def run_initializer(self, initializer: Callable[[], object]) -> object:
        """Let it draw the same in all processes of an Executor, and their calls different numbers from what it keeps."""
        self.seed_globals()
        result = initializer()
        self.draw_apart(initializer)
        return result

    def seed_for(self, call: object) -> object:
        """Return a call of an Executor, with the global generators ready for it."""
        self.seed_globals()
        return call


class Draws:
    """The generators of the script from which a function draws. `text` is its source, and `copies` are those in its pickle."""

    def __init__(
        self, function: object, text: str, copies: Iterable[Any], modules: Iterable[str], variables: Mapping[str, object], *, guesses: bool
    ) -> None:
        """With `guesses`, a call such as fit() counts as a draw from a global generator."""
        sources = find_sources(modules)
        texts = [text, *(source.in_functions for source in sources.values())]
        whole_texts = [text, *(source.text for source in sources.values())]
        places = [place for name in sources for place in list_generators(name) if _is_in(rf"\b{re.escape(str(place[-1]))}\b", texts)]
        given = [*function.args, *function.keywords.values()] if isinstance(function, functools.partial) else []
        named: list[Any] = [*variables.values(), *given]
        by_name = {**variables, **(function.keywords if isinstance(function, functools.partial) else {})}
        _refuse_iterators(by_name, text)
        # One that only seeds a generator gives the same numbers at each call, as by hand.
        spawners = [
            value for name, value in by_name.items() if is_seed_sequence(value) and _is_in(rf"\b{re.escape(name)}\.spawn\(", [text])
        ]
        self._certain = [*filter(is_generator, named), *spawners, *map(read_place, places)]
        seeds = {}
        for library, signs in _SIGNS.items():
            is_seeded = is_global_seeded(library) or (library == "random" and _is_in(_SEEDS_AT_IMPORT, whole_texts[1:]))
            if not is_seeded:
                continue
            imported = [value for value in named if _stands_for(library, value)]
            if _is_in(signs.seeds, [text]) or any(value.__name__ == "seed" for value in imported):  # it needs no seed of the script
                continue
            is_drawn = _is_in(signs.draws, whole_texts) or bool(imported)
            if is_drawn:
                self._certain.append(find_global(library))
            if is_drawn or (guesses and _is_in(signs.may_draw, texts)):
                seeds[library] = digest_state(find_global(library))
        self.streams = Streams([*copies, *spawners], places, seeds)
        self.exist = bool(self._list_all()) or _is_in(_MAKES_OWN_GENERATOR, texts)

    def _list_all(self) -> list[Any]:
        return [*self.streams.copies, *map(read_place, self.streams.places), *map(find_global, self.streams.seeds)]

    def set_apart(self, function_digest: bytes) -> None:
        """Keep different functions from drawing the same numbers from generators that `move_on` leaves as they are."""
        if self.exist and not self._certain:
            earlier = _functions_by_state.setdefault(b"".join(map(digest_state, self._list_all())), [])
            if function_digest not in earlier:
                earlier.append(function_digest)
            self.streams.salt = b"%d " % earlier.index(function_digest)

    def move_on(self, *, is_cached: bool) -> None:
        """Let the next call draw other numbers, as by hand.

        That call is not reused then. So a generator that may never be drawn from, as in a fitted model, stays if it `is_cached`.
        """
        for generator in {id(generator): generator for generator in (self._certain if is_cached else self._list_all())}.values():
            move_on(generator)


def _refuse_iterators(variables: Mapping[str, object], text: str) -> None:
    for name, value in variables.items():
        if issubclass(type(value), Iterator) and _is_in(rf"\bnext\({re.escape(name)}[,)]", [text]):
            raise TypeError(
                f"each task would get its own copy of the iterator {name}, and the same values from next({name}): pass them as arguments"
            )


def _is_in(pattern: str, texts: Iterable[str]) -> bool:
    return any(_has_match(pattern, text) for text in texts)


@functools.lru_cache(4096)
def _has_match(pattern: str, text: str) -> bool:
    return bool(re.search(pattern, text))


def _stands_for(library: str, value: object) -> bool:
    """Report whether a variable is one of the library's functions, or NumPy's module of them under any name."""
    if library == "numpy.random" and value is sys.modules[library]:
        return True
    return callable(value) and getattr(value, "__self__", None) is find_global(library)
