# SPDX-License-Identifier: Apache-2.0
"""Run sweeps, maps and job files on your own machines."""

from ._errors import JobFailed, VolleyError
from ._job import Job, job, run, submit
from ._progress import Progress
from ._results import Plot, Results

__all__ = ["Job", "JobFailed", "Plot", "Progress", "Results", "VolleyError", "job", "run", "submit"]
