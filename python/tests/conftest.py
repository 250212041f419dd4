# SPDX-License-Identifier: Apache-2.0
"""Each test has a folder of its own, and none of the user's clusters."""

import sys

import pytest


@pytest.fixture(autouse=True)
def isolated_folder(tmp_path, tmp_path_factory, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path_factory.mktemp("config")))
    if sys.platform == "darwin":  # it has no XDG_CONFIG_HOME
        monkeypatch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
    for name in ("VOLLEY_ADDR", "VOLLEY_CONTEXT"):
        monkeypatch.delenv(name, raising=False)
