# SPDX-License-Identifier: Apache-2.0
"""A warning as a value."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from typing import Literal

Severity = Literal["error", "critical", "warning", "info"]

_RANKS = {"error": 3, "critical": 2, "warning": 1}


@dataclasses.dataclass(frozen=True)
class Finding:
    """A warning or a hint. Programs should read `kind`, `subject` and `values`, since the wording may change."""

    kind: str
    """A stable name, such as "false-not-passed"."""
    subject: str
    """What it is about, such as a path or a variable. Empty: the whole job."""
    values: dict[str, str] = dataclasses.field(hash=False)
    """Further facts, whose names depend on the kind."""
    text: str
    remedy: str
    severity: Severity
    """It is "critical" if a result or money may be lost, and "error" if the job's rules say so."""
    step: str = ""
    """The step of a flow that it is about."""
    tasks: int = 0
    """How many tasks it is about. 0: the whole job or step."""
    position: str = ""
    """A file and a line, such as "job.yaml:3"."""
    message: str = dataclasses.field(default="", repr=False, compare=False)
    """All of it, as a terminal shows it."""

    def __str__(self) -> str:
        return self.message


def sort_gravest_first(findings: Iterable[Finding]) -> list[Finding]:
    return sorted(findings, key=lambda finding: -_RANKS.get(finding.severity, 0))
