# SPDX-License-Identifier: Apache-2.0
"""Chooses the script's environment variables for tasks that do not get them all, as on other machines."""

from __future__ import annotations

import fnmatch
import os
import re
import sys
from collections.abc import Iterable, Mapping
from typing import Any

from ._connection import Connection
from ._sources import find_sources, parse_source

_READS_VARIABLE = r"""(?:(?:environ\[|environ\.get\(|getenv\()["']|oc\.env:)(\w+)"""
_SETS_VARIABLE = r"environ\['(\w+)'\] = |environ\.setdefault\('(\w+)'"
# No underscore after VOLLEY: volley would find it in the runtime, and take every function to read its index and size.
_OF_THE_MACHINE = (
    r"TERM|PATH|PWD|SHELL|HOME|HOSTNAME|DISPLAY|LANG|LC_ALL|TZ|USER|LOGNAME|TMPDIR|PYTHONPATH|LD_LIBRARY_PATH|VIRTUAL_ENV|OMP_NUM_THREADS"
    r"|(VOLLEY|SLURM|PBS|AWS|SSH|XDG|CONDA).*|MASTER_(ADDR|PORT)|(LOCAL_|NODE_)?(RANK|WORLD_SIZE)|.*_(HOME|VISIBLE_DEVICES)"
)
_CREDENTIAL_NAME = r"(?i)(.*_)?(API)?(KEY|TOKEN|SECRET|PASS|PASSWORD|PASSWD|PWD|AUTH|CREDENTIALS?|COOKIE|DSN)(_.*)?"
# A URL with a login or a query, or a long run of letters and digits.
_CREDENTIAL_VALUE = r"://.*[@?]|[A-Za-z0-9+=]{20}"


def find_read_variables(text: str) -> set[str]:
    return set(re.findall(_READS_VARIABLE, text))


def list_passed_variables(text: str, modules: Iterable[str], keys: Mapping[str, Any]) -> list[str]:
    """Return the job's `passEnv`, with the variables that a text or these modules read, and those that the script sets.

    What looks like a credential leaves this machine only if the job names it.
    """
    given = keys.get("passEnv") or []
    passed = [given] if isinstance(given, str) else list(given)
    used = find_read_variables(text).union(*(find_read_variables(source.text) for source in find_sources(modules).values()))
    script = parse_source(getattr(sys.modules["__main__"], "__file__", None) or "")
    used.update(map("".join, re.findall(_SETS_VARIABLE, script.text)))
    named = [*passed, *re.findall(r"\w+", repr([keys.get("env"), keys.get("secrets")]))]
    missing = [name for name in sorted(used) if _may_travel(name) and not any(fnmatch.fnmatchcase(name, other) for other in named)]
    return passed + missing if missing and _lacks_script_environment(keys) else passed


def _may_travel(name: str) -> bool:
    if name not in os.environ or re.fullmatch(_OF_THE_MACHINE, name):
        return False
    return not re.fullmatch(_CREDENTIAL_NAME, name) and not re.search(_CREDENTIAL_VALUE, os.environ[name])


def _lacks_script_environment(keys: Mapping[str, Any]) -> bool:
    """With `shellEnv`, the default without an image, tasks on this machine get it all. Who turns that off wants none of it."""
    if keys.get("shellEnv") is False:
        return False
    return bool(keys.get("on") or keys.get("image")) or {"remote": False} not in list(Connection(["describe-target"]))
