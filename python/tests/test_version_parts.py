# SPDX-License-Identifier: Apache-2.0
"""Which part of a function's version an edit changes."""

import json
import os
import subprocess
import sys
from typing import Any

import pytest

from volley._version_parts import VersionParts

SCRIPT = """
import argparse, dataclasses, enum, functools, re
args = argparse.Namespace(model="secret-10")
WORDS = {"a", "b", "c", ("d", 11)}
TABLE = {"rows": [[*range(50), 12.5], []]}
shift = lambda n: n + 13
class Color(enum.Enum):
    RED = 14
@dataclasses.dataclass(frozen=True)
class Config:
    depth: int = 15
    @property
    def width(self): return 16 + LIMIT
class Base:
    def offset(self, by=17): return by
class Model(Base):
    def __init__(self, size): super().__init__()
LIMIT = 18
def logged(function):
    @functools.wraps(function)
    def wrapper(n): return function(n)
    return wrapper
@logged
def decode(n): return shift(n) + 19
@functools.cache
def helper(n): return helper(n - 1) if n else decode(20)
def make(scale):
    def work(first, x=21, *, y=22, z=0):
        return [scale * 23 for _ in WORDS], args, TABLE, Color.RED, Config, Model, helper(x), shift(x), re
    return work
work = functools.partial(make(24), 25, z=26)
"""

EDITS = {
    10: "the global args",
    11: "the global WORDS",
    12: "the global TABLE",
    13: "the global shift",
    14: "the class Color",
    15: "the class Config",
    16: "the class Config",
    17: "the class Base",
    18: "the global LIMIT",
    19: "the function decode",
    20: "the function helper",
    21: "the default of x in work",
    22: "the default of y in work",
    23: "the function work",
    24: "the variable scale of work",
    25: "the argument 1 of work",
    26: "the argument z of work",
}


def list_parts(function: Any) -> dict[str, str]:
    parts = VersionParts()
    parts.add_arguments({"fn": function})
    return {part["name"]: part["digest"] for part in parts.list_parts()}


def list_parts_of_script(script: str) -> dict[str, str]:
    variables: dict[str, Any] = {"__name__": "__main__"}
    exec(script, variables)
    return list_parts(variables["work"])


@pytest.mark.quick
@pytest.mark.parametrize(("number", "name"), EDITS.items())
def test_edit_changes_only_its_own_part(number: int, name: str) -> None:
    before = list_parts_of_script(SCRIPT)
    after = list_parts_of_script(SCRIPT.replace(str(number), "77"))
    assert before.keys() == after.keys()
    assert [key for key in before if before[key] != after[key]] == [name]


@pytest.mark.quick
def test_parts_have_neither_places_nor_values() -> None:
    parts = list_parts_of_script(SCRIPT)
    assert list_parts_of_script(SCRIPT.replace("\n", "\n# note\n")) == parts
    assert "secret" not in json.dumps(parts)


def test_processes_agree() -> None:
    listing = "from volley._version_parts import VersionParts as P; p = P(); p.add_value('', work); print(p.list_parts())"
    command = [sys.executable, "-c", SCRIPT + listing]
    assert len({subprocess.check_output(command, env={**os.environ, "PYTHONHASHSEED": seed}) for seed in "12"}) == 1


@pytest.mark.quick
def test_value_of_many_functions_is_hashed_once() -> None:
    reductions = []

    class Weights:
        def __reduce__(self) -> Any:
            reductions.append(self)
            return bytes, ()

    variables: dict[str, Any] = {"__name__": "__main__", "WEIGHTS": Weights()}
    exec("ALIAS = WEIGHTS\ndef a(x=WEIGHTS): return WEIGHTS, b\ndef b(): return WEIGHTS, ALIAS, a", variables)
    assert {"the global WEIGHTS", "the global ALIAS", "the default of x in a"} <= list_parts(variables["a"]).keys()
    assert len(reductions) == 1


@pytest.mark.quick
def test_too_many_parts_become_one() -> None:
    names = [f"v{number}" for number in range(2500)]
    assert list(list_parts_of_script(f"{' = '.join(names)} = 0\ndef work(): return {', '.join(names)}")) == ["the function"]
