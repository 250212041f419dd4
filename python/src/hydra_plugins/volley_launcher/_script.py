# SPDX-License-Identifier: Apache-2.0
"""Finds out how the launching script was started, and starts it again in a task."""

import inspect
import os
import re
import runpy
import sys
import traceback
from collections.abc import Iterable
from typing import Any, NamedTuple

from volley._pickling import Classes
from volley._snapshots import is_local
from volley._sources import parse_source


class Script(NamedTuple):
    file: str
    module: str | None  # of `python -m`
    arguments: list[str]  # as typed: the script may take its own out of sys.argv
    environment: dict[str, str]  # the variables that its code outside functions reads

    def run(self) -> None:
        sys.argv = [self.file, *self.arguments]
        os.environ.update(self.environment | os.environ)
        if self.module:
            runpy.run_module(self.module, run_name="__main__", alter_sys=True)
        else:
            runpy.run_path(self.file, run_name="__main__")


def _find_hydra_main() -> Any:
    """Return the frame of the call of a @hydra.main function, or None."""
    return next((frame for frame, _ in traceback.walk_stack(sys._getframe()) if frame.f_globals.get("__name__") == "hydra.main"), None)


def find_script() -> Script | None:
    """Return None where a new start would not lead to the same call: in a notebook, a test, or after a change of folder."""
    main, call = vars(sys.modules["__main__"]), _find_hydra_main()
    file, spec = main.get("__file__", ""), main.get("__spec__")
    if not call or not os.path.isfile(file) or not (is_local(file) or call.f_back.f_globals is main):
        return None
    module = spec.name.removesuffix(".__main__") if spec else None
    for position, word in enumerate(sys.orig_argv[1:], 2):
        if word == module if module else os.path.abspath(word) == os.path.abspath(file):
            read = find_read_variables(parse_source(file).at_import) - list_own_variables()
            return Script(file, module, sys.orig_argv[position:], {name: os.environ[name] for name in read if name in os.environ})
    return None


def find_read_variables(text: str) -> set[str]:
    """Return the environment variables that a program or a config reads."""
    return set(re.findall(r"""(?:(?:environ\[|environ\.get\(|getenv\()["']|oc\.env:\s*)(\w+)""", text))


def list_own_variables() -> set[str]:
    """Return the environment variables that this process has added itself. Only Linux tells."""
    try:
        with open("/proc/self/environ", "rb") as file:
            return os.environ.keys() - {os.fsdecode(item.partition(b"=")[0]) for item in file.read().split(b"\0")}
    except OSError:
        return set()


def to_single_run_argv(overrides: Iterable[str], number: int) -> list[str]:
    """Return a sys.argv for one run alone, with which Lightning starts the other ranks."""
    call, argv = _find_hydra_main(), sys.argv[:1]
    for option in ("config_path", "config_name", "config_dir") if call else ():
        value = getattr(call.f_locals["args"], option)
        if value is not None:
            argv.append(f"--{option.replace('_', '-')}={value}")
    own = [override for override in overrides if not override.startswith("hydra.mode=")]
    return [*argv, *own, "hydra.mode=RUN", f"hydra.job.id={number}", f"hydra.job.num={number}"]


def list_script_classes() -> Classes:
    """Configs and return values refer to these by name, as a member of a copied Enum would equal none of the script's."""
    classes: Classes = {}
    holders: list[Any] = [sys.modules["__main__"]]
    for holder in holders:
        for value in vars(holder).values():
            if inspect.isclass(value) and value.__module__ == "__main__" and value.__qualname__ not in classes:
                classes[value.__qualname__] = value
                holders.append(value)
    return classes
