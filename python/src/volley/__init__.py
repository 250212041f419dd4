# SPDX-License-Identifier: Apache-2.0
"""Run sweeps, maps and job files on your own machines."""

import importlib
import os
from typing import TYPE_CHECKING

# A module is imported when one of its names is used: a task that only reports metrics should start quickly.
_MODULES = {
    "_batches.map_batches": "map_batches",
    "_edition": "edition",
    "_errors": "VolleyError",
    "_executor": "Executor",
    "_finding": "Finding",
    "_items": "Batch items",
    "_job": "Job JobFailed job run submit",
    "_limit": "Permit limit",
    "_map": "ItemError map",
    "_optimize": "optimize",
    "_pickling": "RemoteError RemoteTraceback",
    "_plan": "Plan",
    "_progress": "Progress",
    "_results": "Plot Results",
    "_sweep": "sweep",
    "_task": "Stopped checkpoint_dir commit report",
}

if not os.environ.get("VOLLEY_SOCKET"):  # from now on, so that the script's changes to its modules can be sent
    importlib.import_module("._snapshots", __name__).watch_modules()

if TYPE_CHECKING:
    from ._batches.map_batches import map_batches as map_batches
    from ._edition import edition as edition
    from ._errors import VolleyError as VolleyError
    from ._executor import Executor as Executor
    from ._finding import Finding as Finding
    from ._items import Batch as Batch
    from ._items import items as items
    from ._job import Job as Job
    from ._job import JobFailed as JobFailed
    from ._job import job as job
    from ._job import run as run
    from ._job import submit as submit
    from ._limit import Permit as Permit
    from ._limit import limit as limit
    from ._map import ItemError as ItemError
    from ._map import map as map
    from ._optimize import optimize as optimize
    from ._pickling import RemoteError as RemoteError
    from ._pickling import RemoteTraceback as RemoteTraceback
    from ._plan import Plan as Plan
    from ._progress import Progress as Progress
    from ._results import Plot as Plot
    from ._results import Results as Results
    from ._sweep import sweep as sweep
    from ._task import Stopped as Stopped
    from ._task import checkpoint_dir as checkpoint_dir
    from ._task import commit as commit
    from ._task import report as report
else:
    _HOMES = {name: module for module, names in _MODULES.items() for name in names.split()}
    __all__ = sorted(_HOMES)

    def __getattr__(name):
        if name not in _HOMES:
            raise AttributeError(f"module 'volley' has no attribute {name!r}")
        return globals().setdefault(name, getattr(importlib.import_module(f"{__name__}.{_HOMES[name]}"), name))

    def __dir__():
        return __all__
