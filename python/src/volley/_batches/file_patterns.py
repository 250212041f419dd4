# SPDX-License-Identifier: Apache-2.0
"""The argument `to_files` of `map_batches`. The script can import this without pyarrow."""

from __future__ import annotations

import os
import posixpath
import string
from collections.abc import Mapping
from typing import NamedTuple

_EXAMPLE = "thumbs/{stem}.jpg"


class NamePiece(NamedTuple):
    """A text, and the placeholder that follows it, if any."""

    text: str
    field: str | None = None
    format_spec: str = ""


class FilePattern(NamedTuple):
    """Where the cells of a column are stored. Without `pieces`, the files are named after their contents."""

    column: str
    folder: str
    pieces: tuple[NamePiece, ...]


def parse_patterns(given: object) -> tuple[FilePattern, ...]:
    if given is None:
        return ()
    if not isinstance(given, Mapping) or not all(isinstance(column, str) for column in given):
        raise TypeError(f'to_files is {given!r}: want a column and its place, as in {{"small": "{_EXAMPLE}"}}')
    return tuple(_parse_pattern(column, given[column]) for column in sorted(given))


def list_folders(patterns: tuple[FilePattern, ...]) -> dict[str, list[str]]:
    """Return the key that the job's `results` needs."""
    return {"files": sorted({pattern.folder for pattern in patterns})} if patterns else {}


def _parse_pattern(column: str, place: object) -> FilePattern:
    what = f"to_files[{column!r}] is {place!r}"
    if not isinstance(place, str | os.PathLike):
        raise TypeError(f'{what}: want a folder, an s3:// prefix or a pattern such as "{_EXAMPLE}"')
    try:
        pieces = _split_pattern(os.path.expanduser(os.fsdecode(place)))
    except ValueError as error:
        raise ValueError(f"{what}: {error}") from None
    first = pieces[0]
    if first.field is None:
        folder = first.text
        pieces = []
    else:
        folder, _, start = first.text.rpartition("/")
        pieces[0] = first._replace(text=start)
        if not {"", ".", ".."}.isdisjoint("x".join(piece.text for piece in pieces).split("/")):
            raise ValueError(f'{what}: want the name of a file below the folder, as in "{_EXAMPLE}"')
    if not folder:
        raise ValueError(f'{what}: want a folder first, as in "{_EXAMPLE}"')
    return FilePattern(column, folder.rstrip("/") if "://" in folder else posixpath.normpath(folder), tuple(pieces))


def _split_pattern(pattern: str) -> list[NamePiece]:
    """The last piece, and no other, has no placeholder."""
    pieces = []
    text = ""
    for literal, field, format_spec, conversion in string.Formatter().parse(pattern):
        text += literal
        if field is None:
            continue
        if not field or conversion:
            raise ValueError("a placeholder names a column, as in {stem} or {id:06d}")
        pieces.append(NamePiece(text, field, format_spec or ""))
        text = ""
    return [*pieces, NamePiece(text)]
