# SPDX-License-Identifier: Apache-2.0
"""Writes the items of a map as records."""

from __future__ import annotations

import collections
import functools
import hashlib
import json
import math
import os
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from ._file_columns import FileColumns, to_folders
from ._generators import digest_state, move_on
from ._pickling import replace_fields, to_pickled_row, to_plain_json
from ._project_paths import is_path_in
from ._survey import Survey

_MAX_ITEM_BYTES = 16 << 20
_URL = re.compile(r"(s3[an]?|gs|gcs|az|abfss?|r2|oss|hdfs|hf)://.+|(https?|s?ftp)://\S+")


class ItemTable:
    """A file in `folder` with a record for each item. The record covers the state of the files that the item names."""

    def __init__(
        self, folder: str, items: Iterable[Any], survey: Survey, files: FileColumns | bool | None = None, *, draws: bool = False
    ) -> None:
        """If the function `draws` random numbers, equal items get different records, and so different streams."""
        self.path = f"{folder}/items.jsonl"
        self.url = ""
        """The first among the items."""
        self.url_field: str | bool = False
        """The value of `files` that would watch it; False: there is none."""
        self._is_file = files is True
        self._folders = {} if isinstance(files, bool | None) else to_folders(files)
        self.file_columns = {"item": ""} if files is True else {f"item.{name}": start for name, start in self._folders.items()}
        """The key `files` of the job's map."""
        self._survey = survey
        self._named: set[str] = set()
        self._stamp_path = functools.cache(_stamp_path)
        self._sent_states: dict[int, tuple[Any, bytes]] = {}
        """The random generators in items by id, each with the state in which it was last sent."""
        repeats: collections.Counter[bytes] = collections.Counter()
        of_function, count = survey.texts, 0
        with open(self.path, "w", 1 << 20) as table:
            for count, item in enumerate(items, 1):
                line = self._to_record_with_files(item) if self.file_columns else self._to_record(item)
                if len(line) > _MAX_ITEM_BYTES:
                    raise ValueError(f"item {count - 1} has {len(line):,} bytes, and the most is 16 MiB: write a file, and pass its path")
                table.write(_number_repeat(line, repeats) if draws else line)
        self.count, survey.texts = count, of_function

    def declare_files(self, *, in_place: bool, on: str | None) -> list[str]:
        """Return the flags that tell volley of the items' files. `in_place` says that tasks need no copies."""
        covered, project = [], os.getcwd()
        may_lack_project = on and on.partition(" ")[0] not in ("slurm", "pbs")
        for name in sorted(self._named):
            # A pattern has no stamp, and a plain word may be the name of a folder by chance: these count for all items.
            if self._stamp_path(name) != b"[]" and ("/" in name or not os.path.isdir(name)):
                path = os.path.expanduser(name)
                if may_lack_project and is_path_in(project, os.path.dirname(path)):
                    path = os.path.relpath(path, project)
                covered.append(os.path.abspath(path) if in_place else path)
            elif not os.path.isabs(name):
                self._survey.texts.add(name)
        if not covered:
            return []
        listing = Path(self.path).with_name("files")
        listing.write_bytes(os.fsencode("\0".join(covered)))
        return [f"--record-files={listing}"]

    def _to_record_with_files(self, item: Any) -> str:
        """The paths are columns of their own, in which the worker puts those that the task can open."""
        if self._is_file:
            return json.dumps({"item": _to_cell("an item", item)}) + "\n"
        fields = _to_fields(item)
        if fields is None:
            raise TypeError(
                f"files= names fields, and an item is a {type(item).__name__}: want dicts or named tuples, or files=True for paths"
            )
        for name in self._folders.keys() - fields.keys():
            raise ValueError(f"files= names {name!r}, but an item has only {list(fields)}")
        cells = {f"item.{name}": _to_cell(f"the field {name!r}", fields[name]) for name in self._folders}
        rest = self._to_record(replace_fields(item, dict.fromkeys(self._folders)))
        return f'{{"withFiles":{rest[:-1]},{json.dumps(cells)[1:]}\n'

    def _note_url(self, item: object, texts: list[str]) -> None:
        self.url = next((text for text in texts if _URL.fullmatch(text)), "")
        if not self.url.startswith("s3://"):
            return
        names = [
            name for name, value in (_to_fields(item) or {}).items() if isinstance(name, str) and type(value) is str and value == self.url
        ]
        self.url_field = names[0] if names else isinstance(item, str)

    def _separate_streams(self, generators: Iterable[Any]) -> None:
        """Move on the generators that an earlier item has too, as its call would by hand."""
        for generator in generators:
            if self._sent_states.get(id(generator), (None, b""))[1] == digest_state(generator):
                move_on(generator)
            self._sent_states[id(generator)] = generator, digest_state(generator)

    def _to_record(self, item: object) -> str:
        survey = self._survey
        texts: list[str] = []
        plain = to_plain_json(item, texts)
        if plain:
            line = f'{{"item":{plain}}}\n'
        else:
            survey.texts = set()
            survey.generators = {}
            survey.digest(item)
            self._separate_streams(survey.generators.values())
            texts, line = sorted(survey.texts), to_pickled_row("item", item, survey.classes) + "\n"
        if not texts:
            return line
        if not self.url and (not plain or "://" in plain):
            self._note_url(item, texts)
        paths = survey.find_paths(texts)
        if not paths:
            return line
        self._named.update(paths)
        # One level down, where volley does not take the paths for files that nobody watches.
        return f'{{"watched":{line[:-1]},"files":"{survey.digest([self._stamp_path(path) for path in paths]).hex()[:32]}"}}\n'


def _number_repeat(line: str, repeats: collections.Counter[bytes]) -> str:
    key = hashlib.sha256(line.encode()).digest()[:12]
    repeats[key] += 1
    return line if repeats[key] == 1 else f'{line[:-2]},"repeat":{repeats[key] - 1}}}\n'


def _to_fields(item: Any) -> Mapping[Any, Any] | None:
    if isinstance(item, tuple) and hasattr(item, "_asdict"):
        return dict(item._asdict())
    return item if isinstance(item, Mapping) else None


def _to_cell(what: str, value: object) -> str | None:
    is_nan = isinstance(value, float) and math.isnan(value)  # an empty cell in pandas
    if value is None or is_nan:
        return None
    if not isinstance(value, str | os.PathLike):
        raise TypeError(f"{what} is a {type(value).__name__}: with files=, want a path or URL")
    return os.fspath(value) or None


def _stamp_path(text: str) -> bytes:
    """Return the names, sizes and times of a file, or of the files in a folder."""
    path = Path(text).expanduser()
    files = sorted(path.rglob("*")) if path.is_dir() and path.parent != Path("/") else [path]
    return repr([(str(file), file.stat().st_size, file.stat().st_mtime_ns) for file in files if os.path.isfile(file)]).encode()
