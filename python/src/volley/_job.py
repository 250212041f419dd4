# SPDX-License-Identifier: Apache-2.0
"""Runs job files, and finds jobs again."""

from __future__ import annotations

import contextlib
import dataclasses
import datetime
import functools
import json
import os
import re
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, ParamSpec

from ._connection import Connection, StrPath, call, call_for_events
from ._errors import VolleyError
from ._finding import Finding, sort_gravest_first
from ._follower import EventHandler, Follower
from ._plan import Plan, returns_plan_for_dry_run, to_reuse_flags
from ._progress import Display, Progress, parse_progress, print_message
from ._results import Results
from ._tracebacks import drop_own_frames
from ._unawaited import leave_to_script
from ._warnings import Rules, WarningLog, collects_warnings, current_log

JobSource = StrPath | Mapping[str, Any]
_Arguments = ParamSpec("_Arguments")

# A larger table that tasks have written is turned into JSON only if its results are used as a list.
_MAX_EAGER_RECORDS = 100


class JobFailed(VolleyError):
    """A job has ended without success. `job` has its results and logs.

    `failure` has the fields of the cause, as in `volley why -o json`. It is None for a job that was cancelled.
    """

    status = 1
    job: Job
    failure: dict[str, Any] | None = None


class Job:
    """A job of `run`, `submit`, `sweep` or `job`. Threads may share it, and other processes may be given it."""

    def __init__(self, seen: Progress, cwd: str, follower: Follower | None = None, log: WarningLog | None = None) -> None:
        self._seen = seen
        self._cwd = cwd  # leads to the same .volley after os.chdir
        self._follower = follower
        self._log = log or WarningLog()
        self._was_started_here = log is not None
        self._has_told_failure = False
        self._lock = threading.Lock()

    def __reduce__(self) -> tuple[Any, ...]:
        return Job, (self._last_seen(), self._cwd)

    def __repr__(self) -> str:
        return f"<volley.Job {self.id} {self.name}>"

    @property
    def id(self) -> str:
        return self._last_seen().id

    @property
    def name(self) -> str:
        return self._seen.name

    @property
    def state(self) -> str:
        """SUBMITTED, PENDING, RUNNABLE, STARTING, RUNNING, SUCCEEDED or FAILED."""
        return self.progress.state

    @property
    def progress(self) -> Progress:
        if self._last_seen().ended or self._running_follower():
            return self._last_seen()
        return _describe_job(self.id, self._cwd)

    @property
    def summary(self) -> str:
        """What the command that follows the job has printed: for `run`, the plan, the outcome and the warnings."""
        return self._summary_without_warnings() + "".join(f"{finding}\n" for finding in self._log.list_shown())

    @property
    def warnings(self) -> list[Finding]:
        """All that is known to be wrong with the job so far, the gravest first, without what its rules ignore."""
        events = Connection(["describe-warnings", self.id], cwd=self._cwd)
        stored = [Finding(**fields) for event in events for fields in event.get("jobWarnings", ())]
        stored_kinds = {finding.kind for finding in stored}
        return sort_gravest_first(stored + [finding for finding in self._log.list_shown() if finding.kind not in stored_kinds])

    def watch(self, timeout: float | None = None) -> Iterator[Progress]:
        """Yield the progress as it changes, until the job has ended. Raise TimeoutError after `timeout` seconds."""
        leave_to_script(self)
        with self._lock:
            follower = self._own_follower()
            if follower is None or (follower.has_exited and not self._last_seen().ended):
                self._seen = self._last_seen()
                follower = None if self._seen.ended else Follower(Connection(["wait", self.id], cwd=self._cwd, log=self._log))
                self._follower = follower
        with self._interrupt_on_ctrl_c():
            yield from follower.watch(timeout) if follower else [self._seen]

    def wait(self, timeout: float | None = None, *, check: bool | None = None) -> Job:
        """Show the progress until the job has ended. With `check`, raise JobFailed unless it has succeeded.

        A warning that the job's rules make an error counts as a failure. A failure that no row of the results would show,
        such as a table that was not written, raises at the first wait, unless `check` is False.
        """
        is_over = self._last_seen().ended and not self._running_follower()
        with self._interrupt_on_ctrl_c(), contextlib.closing(Display()) as display:
            for now in self.watch(timeout):
                if not is_over:
                    display.update(now)
        if self._follower is None:
            self._catch_up()
        has_errors = bool(self._log.list_errors())  # some are found by the command, and leave the job SUCCEEDED
        own_failure = "" if self._has_told_failure or not self._follower else self._follower.own_failure
        self._has_told_failure |= bool(own_failure)
        has_failed = has_errors or bool(own_failure)
        is_checked = bool(own_failure) if check is None else check
        if is_checked and (has_failed or self.state != "SUCCEEDED"):
            try:
                raise self._make_error()
            except JobFailed as error:
                drop_own_frames(error)
                raise
        if own_failure and not has_errors:
            print_message(f"job {self.id} ({self.name}) has failed: {own_failure}\n")
        return self

    def results(self, *, wait: bool = True, where: str | None = None) -> Results:
        """Return the rows of `volley results` once the job has ended, or without `wait` those so far."""
        if wait:
            self.wait()
        in_parts = self._seen.is_array and _has_parts(self.id, self._cwd)
        lazy = in_parts and self._last_seen().total > _MAX_EAGER_RECORDS
        return Results(["results", self.id, *_to_flags(where=where)], self._cwd, in_parts=in_parts, lazy=lazy)

    def outputs(self, *names: str, index: int | None = None, best: int | None = None, to: StrPath | None = None) -> list[Path]:
        """Wait, fetch the files that the job keeps as `outputs` into `to` or a folder NAME-ID, and return their paths."""
        self.wait()
        if to is None:  # `volley get` makes a folder for each index only if there are several
            to = Path(f"{self.name}-{self.id}", str(index) if index is not None else "best" if best else "")
        flags = _to_flags(best=best, to=os.path.abspath(to), output="json")
        fetched = json.loads(call("get", *flags, "--", self._task_name(index), *names, cwd=self._cwd))
        return [Path(file["destination"]) for row in fetched for file in row["files"]]

    def logs(self, index: int | None = None) -> str:
        """Return the stdout and stderr of one task, or of all with the index before each line."""
        flags = _to_flags(all=index is None and self._seen.is_array)
        return call("logs", self._task_name(index), *flags, cwd=self._cwd).decode(errors="replace")

    def why(self) -> str:
        """Say why the job waits, or how it has failed."""
        return call("why", self.id, cwd=self._cwd).decode()

    def cancel(self) -> None:
        """Stop the job, its running tasks too. What is done stays done."""
        leave_to_script(self)
        if not self.progress.ended:
            call("cancel", self.id, "--terminate", cwd=self._cwd)

    def interrupt(self) -> None:
        """Do what Ctrl-C does: terminate a job that ends with this script, and stop following any other."""
        leave_to_script(self)
        if follower := self._running_follower():
            follower.close()

    def rerun(self, failed: bool = True) -> Job:
        """Run the failed tasks of an ended job again, or all. Like `submit`, it does not wait.

        If a later job has continued the same day's run, this object stands for that job from now on.
        """
        if self._last_seen().ended:
            self.wait(check=False)  # for the command to exit
        self._has_told_failure = False
        self._log = WarningLog(self._log.rules)
        self._was_started_here = True
        events = call_for_events("rerun", self.id, *_to_flags(all=not failed), cwd=self._cwd, log=self._log)
        self._seen = _describe_job(events["rerunJob"], self._cwd)
        self._follower = None
        return self

    def _make_error(self, message: str = "") -> JobFailed:
        """Return the exception for the failed job. Unless it is given, its message begins with the error."""
        failure = None
        budget_stop = ""  # also a stop at a warning about its spending
        findings = self._log.list_shown()
        verdict = f"job {self.id} ({self.name}) has failed"
        with contextlib.suppress(VolleyError):  # the job has failed even if nobody can say why
            budget_stop = "" if message else _read_budget_stop(self.id, self._cwd)
        if not budget_stop and self._log.list_errors() and not self._last_seen().failed:
            message = message or "\n".join([*map(str, self._log.list_errors()), verdict])
        with contextlib.suppress(VolleyError):
            failure = json.loads(call("why", self.id, "--output=json", cwd=self._cwd)).get("failure")
            if failure and not message:
                message = f"{self._tell_failure()}\n{verdict}"
            findings = self.warnings
        summary = self._follower.unprinted_output() if self._follower else ""
        error = JobFailed(message or _put_line_first(budget_stop, f"{verdict}\n{summary or self.why()}").rstrip())
        error.job = self
        error.failure = failure
        error.warnings = findings
        return error

    def _catch_up(self) -> None:
        """Get the warnings and files of a job that ended before anybody followed it. A background process may still deliver those."""
        with contextlib.suppress(VolleyError):  # the command also fails if the job has
            if self._was_started_here or b'"keepsWritten": true' in call("show", self.id, "--output=json", cwd=self._cwd):
                call("wait", self.id, cwd=self._cwd, log=self._log)

    def _summary_without_warnings(self) -> str:
        return self._follower.output if self._follower else ""

    def _tell_failure(self) -> str:
        _title, _, told = self.why().partition("\n")
        return told.strip()

    def _raise_own_failure(self) -> None:
        """Raise what no failed record of the ended job explains, such as a table that was not written."""
        if self._log.list_errors() or (self._follower and self._follower.own_failure):
            self.wait(check=True)

    def _task_name(self, index: int | None) -> str:
        return self.id if index is None else f"{self.id}:{index}"

    def _last_seen(self) -> Progress:
        follower = self._follower
        return follower.latest if follower and follower.latest else self._seen

    def _own_follower(self) -> Follower | None:
        """After a fork, the follower is the parent's."""
        follower = self._follower
        return follower if follower and follower.pid == os.getpid() else None

    def _running_follower(self) -> Follower | None:
        follower = self._own_follower()
        return follower if follower and not follower.has_exited else None

    @contextlib.contextmanager
    def _interrupt_on_ctrl_c(self) -> Iterator[None]:
        try:
            yield
        except KeyboardInterrupt:
            self.interrupt()
            raise


@returns_plan_for_dry_run
@collects_warnings
def run(
    job: JobSource,
    *,
    set: Mapping[str, Any] | None = None,
    fresh: bool = False,
    check: bool = True,
    on: str | None = None,
    dry_run: bool = False,
    keep_done: bool = False,
    accept: bool = False,
    warnings: Rules | None = None,
    edition: int | None = None,
) -> Job | Plan:
    """Run a job file, or a dict with its keys, and wait for it, as `volley run` does.

    `set` overrides keys, as in {"sweep.points": 64}. `fresh` reuses no earlier results. `on` is a pool, or machines
    such as "ssh:gpu1,gpu2". With `check`, a failure raises JobFailed. The job ends with the script.
    `dry_run`, `keep_done`, `accept` and `warnings` are as for `sweep`.
    """
    flags = to_reuse_flags(keep_done, accept, {"fresh": fresh})
    if dry_run:
        return preview(job, set=set, fresh=fresh, on=on, flags=flags)
    on_event = (lambda _: None) if check else None  # the exception tells the failure
    return start(job, set=set, fresh=fresh, on=on, flags=flags, on_event=on_event).wait(check=check)


def _lets_reuse_false_win(function: Callable[_Arguments, Job]) -> Callable[_Arguments, Job]:
    """Make a `reuse=False` that the caller has written override the job's `submit.reuse`, as the default does not."""

    @functools.wraps(function)
    def call_with_setting(*args: _Arguments.args, **keywords: _Arguments.kwargs) -> Job:
        if keywords.get("reuse") is False:
            keywords["reuse"] = "false"  # it becomes --reuse=false
        return function(*args, **keywords)

    return call_with_setting


@_lets_reuse_false_win
@collects_warnings
def submit(
    job: JobSource,
    *,
    set: Mapping[str, Any] | None = None,
    reuse: bool = False,
    on: str | None = None,
    warnings: Rules | None = None,
    edition: int | None = None,
) -> Job:
    """Submit a job and return at once. It goes on when the script ends. `on` is a pool, "ssh:HOST,HOST" or "slurm:LOGIN".

    It reuses earlier results, unless the call has `reuse=False` or the job has `submit: {reuse: false}`.
    """
    log = current_log()
    hosts, on = (on, None) if ":" in (on or "") else (None, on)
    try:
        if on:
            call("pool", "show", "--", on)
    except VolleyError as error:
        error.args = (f"{error}\nsubmit needs the name of a pool from `volley pool create`, ssh:HOST or slurm:LOGIN",)
        raise
    args, text = _to_arguments(job, {**(set or {}), "placement.pool": on} if on else set, log.rules)
    flags = _to_flags(reuse=reuse, on=hosts, key=os.urandom(16).hex(), output="name")
    submitted = call("submit", *flags, *args, input=text.encode(), log=log)
    return Job(_describe_job(submitted.decode().strip(), os.getcwd()), os.getcwd(), log=log)


def job(name: str | int) -> Job:
    """Find a job by its id, or your newest job of a name."""
    return Job(_describe_job(str(name), os.getcwd()), os.getcwd())


def start(job: JobSource, *, cwd: StrPath | None = None, on_event: EventHandler | None = None, **options: Any) -> Job:
    """Start a run with the `options` of `_connect_run`, and return once the job is submitted."""
    folder = os.path.abspath(cwd or os.getcwd())
    log = current_log()
    follower = Follower(_connect_run(job, folder, log, **options), on_event=on_event)
    with _close_on_ctrl_c(follower):
        for first in follower.watch():
            return Job(first, folder, follower, log)
    raise VolleyError("the volley process was interrupted")


def preview(job: JobSource, *, flags: Sequence[str], **options: Any) -> Plan:
    """Print and return what `start` would do."""
    log = current_log()
    follower = Follower(_connect_run(job, os.getcwd(), log, flags=[*flags, "--dry-run"], **options), shows_any_plan=True)
    with _close_on_ctrl_c(follower):
        list(follower.watch())
    if follower.plan is None:
        raise VolleyError("the volley process was interrupted")
    return dataclasses.replace(follower.plan, warnings=log.list_shown())


@contextlib.contextmanager
def _close_on_ctrl_c(follower: Follower) -> Iterator[None]:
    try:
        yield
    except KeyboardInterrupt:
        follower.close()
        raise


def _connect_run(
    job: JobSource,
    folder: str,
    log: WarningLog,
    *,
    set: Mapping[str, Any] | None = None,
    fresh: bool = False,
    on: str | None = None,
    flags: Sequence[str] = (),
    operation: str = "run",
    version_parts: list[dict[str, str]] | None = None,
) -> Connection:
    """Start `volley run`, or an operation that takes its arguments."""
    args, text = _to_arguments(job, set, log.rules)
    announcement = ["--version-parts"] if version_parts else []
    connection = Connection([operation, *announcement, *_to_flags(fresh=fresh, on=on), *flags, *args], text, folder, log)
    if version_parts:
        connection.send(version_parts)
    return connection


def _read_budget_stop(job: str, cwd: str) -> str:
    """Return the reason of a job that has stopped at its budget, or else ""."""
    fields = json.loads(call("show", job, "--output=json", cwd=cwd))["job"]
    return str(fields["statusReason"]) if (fields.get("bill") or {}).get("stoppedAtBudget") else ""


def _put_line_first(first: str, text: str) -> str:
    return "\n".join([first, *(line for line in text.split("\n") if line.strip() != first)]) if first else text


def _describe_job(name: str, cwd: str) -> Progress:
    (fields,) = (event["progress"] for event in Connection(["describe", name], cwd=cwd) if "progress" in event)
    return parse_progress(fields)


def _has_parts(job: str, cwd: str) -> bool:
    """Tell whether the tasks of a job write its table."""
    spec = json.loads(call("show", job, "--output=json", cwd=cwd)).get("spec") or {}
    return bool((spec.get("results") or {}).get("writtenByTasks"))


def _to_flags(**values: object) -> list[str]:
    return [f"--{name}={value}" for name, value in values.items() if value is not None and value is not False]


def _to_arguments(job: JobSource, overrides: Mapping[str, Any] | None, rules: Mapping[str, str]) -> tuple[list[str], str]:
    """Return the arguments and the standard input that give a job to a command."""
    flags = [f"--set={key}={_to_yaml(value)}" for key, value in (overrides or {}).items()]
    flags += [f"--set=warnings.{kind}={action}" for kind, action in rules.items()]
    if isinstance(job, Mapping):
        return [*flags, "-"], _to_yaml(job, indent=1)  # an error quotes its line
    path = os.fspath(job)
    return [*flags, os.path.abspath(path) if path.startswith("-") else path], ""


def _to_yaml(value: object, indent: int | None = None) -> str:
    """Return JSON that is YAML too: that has no surrogate pairs, and more characters to escape."""
    text = json.dumps(value, indent=indent, ensure_ascii=False, allow_nan=False, default=_to_plain_value)
    return re.sub(r"[\x7f-\x9f\u2028\u2029\ufeff]", lambda match: f"\\u{ord(match[0]):04x}", text)


def _to_plain_value(value: object) -> object:
    if isinstance(value, os.PathLike):
        return os.fspath(value)
    if isinstance(value, datetime.timedelta):
        return f"{value.total_seconds():f}s"
    if isinstance(value, datetime.date):
        return value.isoformat()
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, Sequence) and not isinstance(value, bytes | bytearray):
        return list(value)
    if hasattr(value, "tolist"):  # NumPy, pandas, PyTorch
        return value.tolist()
    raise TypeError(f"a job cannot hold a {type(value).__name__}: give text, numbers, lists and dicts")
