# SPDX-License-Identifier: Apache-2.0
"""Shortens an exception that is too large for the error of a record, such as one that holds an HTTP response."""

from __future__ import annotations

import contextlib
import functools
import re
from typing import Any

from ._pickling import Classes, RemoteError, _restore_exception, dumps, is_plain, loads

# A copy of namePattern in internal/text/secretvar.
_SECRET_NAME = (
    r"(KEYS?|TOKEN|AUTH|AUTHORIZATION|COOKIE|HEADERS|WEBHOOK|_PASS|_PWD|_PAT|_DSN|_JWT)(_|\d|$)"
    r"|SECRET|PASSW|PASSPHRASE|CREDENTIAL|CONNECTION_STRING"
    r"|(JWT|NETRC|BEARER|CREDS|_PW)(_|\d|$)|^(DB|PG|SSH|SMTP)?PASS$|^(PAT|DSN)$"
)
# Errors are stored, and shown to all who may read the job. They also hold parts of HTTP messages, and in them a bare
# "key" names what was looked up.
_MAY_HOLD_CREDENTIALS = re.compile(rf"^(?!keys?$).*({_SECRET_NAME}|header|hdrs|cookie|auth|api_?key)", re.IGNORECASE | re.DOTALL)
_TEXT_LENGTHS = (1000, 300, 100)


@functools.lru_cache(256)
def _mix_with_remote_error(kind: type[BaseException]) -> type[BaseException]:
    """Return a class that both `except kind` and `except RemoteError` catch."""
    if issubclass(kind, RemoteError):
        return kind

    def reduce(error: BaseException) -> tuple[Any, ...]:
        return _restore_brief, (kind, error.args), vars(error)

    bases = (RemoteError,) if issubclass(RemoteError, kind) else (kind, RemoteError)
    return type(kind.__name__, bases, {"__module__": kind.__module__, "__qualname__": kind.__qualname__, "__reduce__": reduce})


def _restore_brief(kind: Any, args: tuple[Any, ...]) -> BaseException:
    return _restore_exception(_mix_with_remote_error(kind), args)


class _Brief:
    """Its pickle loads as the exception, with None for the attributes that are left out."""

    def __init__(self, error: BaseException, kept: list[str], text_length: int) -> None:
        self._error, self._kept, self._text_length = error, kept, text_length
        self._texts: dict[str, str] = {}  # a pickle has each object once, and a message is often in several places

    def __reduce__(self) -> tuple[Any, ...]:
        state = {name: self._clip(value) if name in self._kept else None for name, value in vars(self._error).items()}
        return _restore_brief, (type(self._error), tuple(map(self._clip, self._error.args))), state

    def _clip(self, value: object) -> object:
        if type(value) is dict:
            return {key: self._clip(member) for key, member in value.items() if not _MAY_HOLD_CREDENTIALS.search(str(key))}
        if isinstance(value, str | BaseException):
            text = str(value)
            return self._texts.setdefault(text, text if len(text) <= self._text_length else text[: self._text_length] + "...")
        return value[: self._text_length] if type(value) is bytes else value


def dump_briefly(error: BaseException, classes: Classes | None, max_bytes: int) -> bytes:
    """Return a pickle with the class, the message and the plain attributes that fit, or b"" if none works."""
    attributes = vars(error)
    plain = [name for name, value in attributes.items() if is_plain(value, []) and not _MAY_HOLD_CREDENTIALS.search(name)]
    scalars = [name for name in plain if not isinstance(attributes[name], list | dict)]
    with contextlib.suppress(Exception):
        for kept in plain, scalars:
            for text_length in _TEXT_LENGTHS:
                data = dumps(_Brief(error, kept, text_length), classes)
                if len(data) <= max_bytes:
                    str(loads(data, classes))  # its __str__ may need what is left out
                    return data
    return b""
