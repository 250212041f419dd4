# SPDX-License-Identifier: Apache-2.0
"""The renderer of warnings for scripts. It shows those of the command, and those that the package finds itself."""

from __future__ import annotations

import contextlib
import functools
import re
import sys
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import Any, ParamSpec, TypeVar, cast

from ._edition import edition as check_edition
from ._errors import VolleyError
from ._finding import Finding, sort_gravest_first
from ._progress import print_message
from ._tracebacks import drop_own_frames
from ._warning_kinds import KINDS

# An action for all kinds, the action of each kind, or the kinds of each action.
Rules = str | Mapping[str, str | Sequence[str]]

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")

_ACTIONS = ("ignore", "warn", "error")
_LABELS = {"info": "hint", "error": "error"}

_current_log: ContextVar[WarningLog] = ContextVar("volley.warnings")


class WarningLog:
    """The rules and the warnings of one call, and then of its job. Threads may share it."""

    def __init__(self, rules: Any = None) -> None:
        self.rules = to_rules_by_kind(rules)
        self._held_by_kind: dict[str, list[Finding]] = {}
        self._shown: dict[tuple[str, ...], Finding] = {}
        self._own: dict[tuple[str, ...], Finding] = {}
        self._own_if_reused: list[Finding] = []

    @contextlib.contextmanager
    def collect(self) -> Iterator[None]:
        """Be the log that `current_log` returns in this thread."""
        token = _current_log.set(self)
        try:
            yield
        except VolleyError as error:
            error.warnings = error.warnings or self.list_shown()
            raise
        finally:
            _current_log.reset(token)

    def list_shown(self) -> list[Finding]:
        return sort_gravest_first(self._shown.copy().values())

    def list_errors(self) -> list[Finding]:
        return [finding for finding in self.list_shown() if finding.severity == "error"]

    def ignores(self, kind: str) -> bool:
        """Return whether the call's own rules hide a kind."""
        return self.rules.get(kind, self.rules.get("all")) == "ignore"

    def take_event(self, event: dict[str, Any]) -> None:
        """Show the findings in an event of a command, which has applied the rules and put the gravest first."""
        for fields in event.get("warningsInPlan", ()):
            self._add_shown(Finding(**fields))
        for fields in event.get("warnings", ()):
            finding = Finding(**fields)
            held = self._held_by_kind.get(finding.kind)
            if held is None or finding.severity == "error":
                self._print_if_new(finding)
            else:
                held.append(finding)

    @contextlib.contextmanager
    def prefer_own(self, kind: str) -> Iterator[None]:
        """Hold back the command's findings of a kind of which the call can say more. Show them at the end if it has not."""
        self._held_by_kind[kind] = []
        try:
            yield
        finally:
            held = self._held_by_kind.pop(kind)
            if all(finding.kind != kind for finding in self.list_shown()):
                for finding in held:
                    self._print_if_new(finding)

    def warn(self, kind: str, subject: str, text: str, *, remedy: str | None = None, stacklevel: int = 0, **values: str) -> None:
        """Report one of the package's own findings, and raise if the rules make it an error.

        With a `stacklevel`, it is a UserWarning of the module `warnings`, whose filters decide whether it is repeated.
        It is stored with the jobs that the call starts from now on.
        """
        finding = self._make_finding(kind, subject, text, remedy, values)
        self._own[_key_of(finding)] = finding
        if self._choose_action(kind) == "ignore":
            return
        if finding.severity == "error":
            self._add_shown(finding)
            allowance = f'; warnings={{"{kind}": "warn"}} allows it' if KINDS[kind].is_error else ""
            error = VolleyError(_to_sentence(kind, text, finding.remedy) + allowance)
            error.warnings = self.list_shown()
            raise error
        if stacklevel:
            self._add_shown(finding)
            warnings.warn(_to_sentence(kind, text, finding.remedy), stacklevel=_add_own_frames(stacklevel))
        else:
            self._print_if_new(finding)

    def leave_to_command(self, kind: str, subject: str, text: str, *, remedy: str | None = None, only_if_reused: bool = False) -> None:
        """Have the command report a finding. It knows the rules of a job file, and whether the plan reuses results."""
        finding = self._make_finding(kind, subject, text, remedy, {})
        if only_if_reused:
            self._own_if_reused.append(finding)
        else:
            self._own[_key_of(finding)] = finding

    def to_request(self) -> dict[str, object]:
        """Return what a command needs for the call's job: script.Call in Go."""
        return {
            "findings": [vars(finding) for finding in self._own.copy().values() if not KINDS[finding.kind].is_outside_jobs],
            "findingsIfReused": [vars(finding) for finding in self._own_if_reused],
        }

    def _print_if_new(self, finding: Finding) -> None:
        is_new = self._add_shown(finding)
        if is_new:
            print_message(f"{finding}\n")

    def _add_shown(self, finding: Finding) -> bool:
        """Return whether it is new. One step of a dict needs no lock, which a fork could copy while it is held."""
        return self._shown.setdefault(_key_of(finding), finding) is finding

    def _choose_action(self, kind: str) -> str:
        """Decide as finding.ApplyRules does in Go. The package warns before there is a command to ask."""
        row = KINDS[kind]
        if row.is_outside_jobs:
            return "warn"
        if kind in self.rules:
            return self.rules[kind]
        if row.is_error:  # only a rule that names the kind allows it
            return "error"
        if "all" in self.rules:
            is_spared = self.rules["all"] == "error" and row.severity == "info"
            return "warn" if is_spared else self.rules["all"]
        return "warn"

    def _make_finding(self, kind: str, subject: str, text: str, remedy: str | None, values: dict[str, str]) -> Finding:
        if remedy is None:
            named = {"subject": subject, **values}
            remedy = re.sub(r"<(\w+)>", lambda match: named[match[1]], KINDS[kind].remedy)
        severity = "error" if self._choose_action(kind) == "error" else KINDS[kind].severity
        message = f"{_LABELS.get(severity, 'warning')}: {_to_sentence(kind, text, remedy)}"
        return Finding(kind, subject, values, text, remedy, severity, message=message)


def current_log() -> WarningLog:
    """Return the log of the call that this thread is in, or else a new one."""
    return _current_log.get(None) or WarningLog()


def collects_warnings(function: Callable[_Arguments, _Result]) -> Callable[_Arguments, _Result]:
    """Give each call a log, with its keyword argument `warnings`, and check its `edition`. Its failures get no frames of ours."""

    @functools.wraps(function)
    def call_with_log(*args: _Arguments.args, **keywords: _Arguments.kwargs) -> _Result:
        try:
            check_edition(cast("int | None", keywords.get("edition")))
            with WarningLog(keywords.get("warnings")).collect():
                return function(*args, **keywords)
        except Exception as error:
            drop_own_frames(error)
            raise

    return call_with_log


def to_rules_by_kind(rules: Any) -> dict[str, str]:
    """Translate each form of the job file's key `warnings`. The command checks the names of the kinds."""
    if rules is None:
        return {}
    if rules in _ACTIONS:
        return {"all": rules}
    if not isinstance(rules, Mapping):
        raise TypeError(f'warnings is {rules!r}: want "ignore", "warn", "error", or a dict such as {{"large-function": "ignore"}}')
    by_kind: dict[str, str] = {}
    for key, value in rules.items():
        if key in _ACTIONS:
            by_kind.update(dict.fromkeys([value] if isinstance(value, str) else value, key))
        elif value in _ACTIONS:
            by_kind[key] = value
        else:
            raise ValueError(f'warnings[{key!r}] is {value!r}: want "ignore", "warn" or "error"')
    return by_kind


def _key_of(finding: Finding) -> tuple[str, ...]:
    return finding.kind, finding.subject, finding.text, finding.position or finding.step


def _to_sentence(kind: str, text: str, remedy: str) -> str:
    return f"{text}{KINDS[kind].separator}{remedy} [{kind}]" if remedy else f"{text} [{kind}]"


def _add_own_frames(stacklevel: int) -> int:
    """Translate a stacklevel that does not count the frames of this module."""
    level = 0
    frame: Any = sys._getframe(1)
    while frame and stacklevel:
        level += 1
        if frame.f_globals is not globals():
            stacklevel -= 1
        frame = frame.f_back
    return level
