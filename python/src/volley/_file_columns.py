# SPDX-License-Identifier: Apache-2.0
"""Translates the argument `files` of the maps, which names the columns whose cells are paths or URLs."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any

FileColumns = str | Sequence[str] | Mapping[str, str | os.PathLike[str]]

# A batch has the contents of the files in the column "image" as "image_bytes".
BYTES_SUFFIX = "_bytes"


def to_folders(files: Any) -> dict[str, str]:
    """Return the key `files` of a job file's map. An empty folder leaves the choice to volley."""
    if isinstance(files, str):
        files = [files]
    if isinstance(files, Mapping):
        folders = {name: os.path.expanduser(folder) for name, folder in files.items()}
    elif isinstance(files, list | tuple) and all(isinstance(name, str) for name in files):
        folders = dict.fromkeys(files, "")
    else:
        raise TypeError(
            f'files is {files!r}: want the name of a column, a list of names, or a folder for each, as in {{"image": "photos"}}'
        )
    return folders


def to_source_columns(names: Sequence[str], folders: Mapping[str, str]) -> list[str]:
    """Return the columns that are read for a function that wants `names`."""
    contents = {name + BYTES_SUFFIX for name in folders}
    return list(dict.fromkeys([*(name for name in names if name not in contents), *folders]))
