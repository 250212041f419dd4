# SPDX-License-Identifier: Apache-2.0
"""What a run is about to do, and the arguments that steer it."""

from __future__ import annotations

import dataclasses
import html
from collections.abc import Callable, Mapping
from typing import Any, Literal, ParamSpec, Protocol, TypeVar, cast, overload

from ._finding import Finding

_Arguments = ParamSpec("_Arguments")
_Result = TypeVar("_Result")
_Result_co = TypeVar("_Result_co", covariant=True)


@dataclasses.dataclass(frozen=True, repr=False)
class Plan:
    """What a call with dry_run=True would do. Counts are of items, records, points or steps, and the five kinds add up to `total`."""

    name: str
    """Of the job."""
    total: int = 0
    done: int = 0
    """Have a result that is reused."""
    new: int = 0
    changed: int = 0
    """Run again, because their earlier result no longer counts."""
    failed: int = 0
    """Run again, because they have failed or were interrupted."""
    in_progress: int = 0
    """Are being done by another job."""
    dropped_rows: int = 0
    """Leave the table of `map_batches`."""
    reasons: list[str] = dataclasses.field(default_factory=list)
    """What has changed, such as "the function decode changed since job 3"."""
    text: str = ""
    """The lines that the call prints after the name, and the hints about earlier results."""
    warnings: list[Finding] = dataclasses.field(default_factory=list)
    """What is known to be wrong before the start, the gravest first."""

    def __repr__(self) -> str:
        return f"{self.name}: " + "\n  ".join(self.text.splitlines())

    def _repr_html_(self) -> str:
        counts = {name: value for name, value in vars(self).items() if isinstance(value, int)}
        header = "".join(f"<th>{name}</th>" for name in counts)
        cells = "".join(f"<td>{value:,}</td>" for value in counts.values())
        reasons = "".join(f"<li>{html.escape(reason)}</li>" for reason in self.reasons)
        return f"<table><tr><th></th>{header}</tr><tr><th>{html.escape(self.name)}</th>{cells}</tr></table><ul>{reasons}</ul>"


class _CallWithDryRun(Protocol[_Arguments, _Result_co]):
    @overload
    def __call__(self, *args: Any, dry_run: Literal[True], **kwargs: Any) -> Plan: ...  # type: ignore[overload-overlap]
    @overload
    def __call__(self, *args: _Arguments.args, **kwargs: _Arguments.kwargs) -> _Result_co: ...


def returns_plan_for_dry_run(function: Callable[_Arguments, _Result | Plan]) -> _CallWithDryRun[_Arguments, _Result]:
    """Tell type checkers that only dry_run=True gives a Plan. The function stays as it is."""
    return cast("_CallWithDryRun[_Arguments, _Result]", function)


def to_reuse_flags(keep_done: bool, accept: bool, needs: Mapping[str, Any]) -> list[str]:
    """Return the flags of `volley run` for two arguments. `needs` are the call's others, which may contradict them."""
    given = [name for name, value in {"fresh": needs.get("fresh"), "keep_done": keep_done, "accept": accept}.items() if value]
    if len(given) > 1:
        raise ValueError(f"{given[0]}=True and {given[1]}=True exclude each other: pass one of them")
    return ["--keep-done"] * bool(keep_done) + ["--accept"] * bool(accept)
