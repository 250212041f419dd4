# SPDX-License-Identifier: Apache-2.0
"""Each test has a folder and a home of its own, none of the shell's variables, and one tier."""

import contextlib
import os
from pathlib import Path

import pytest
from isolation import isolated_process

TIERS = ("quick", "system", "long", "guides")


def pytest_configure(config: pytest.Config) -> None:
    stack = contextlib.ExitStack()
    stack.enter_context(isolated_process())
    config.add_cleanup(stack.close)
    config.option.basetemp = config.option.basetemp or os.path.expanduser("~/tests")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        tiers = [tier for tier in TIERS if item.get_closest_marker(tier)]
        if len(tiers) > 1:
            raise pytest.UsageError(f"{item.nodeid} is in several tiers: {', '.join(tiers)}")
        if not tiers:
            item.add_marker("system")


@pytest.fixture(autouse=True)
def isolated_folder(tmp_path: Path, tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
