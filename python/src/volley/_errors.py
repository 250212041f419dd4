# SPDX-License-Identifier: Apache-2.0
"""The errors of jobs."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._job import Job


class VolleyError(Exception):
    """Volley could not do what was asked. `status` is the exit status that the command has for it."""

    status = 2


class JobFailed(VolleyError):
    """A job has ended without success. `job` has its results and logs."""

    status = 1
    job: Job
