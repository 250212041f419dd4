# SPDX-License-Identifier: Apache-2.0
"""The entry of a task of `map_batches`. The script can import this without pyarrow."""

from __future__ import annotations

import importlib

from .._exit import UnusableResult, exit_process
from .._pickling import Classes
from .._tracebacks import format_trace
from .._worker import _exit_unless_loaded, draw_apart
from .function import BatchLoader, BatchOptions
from .libraries import require_libraries


def serve_batches(load: BatchLoader, classes: Classes, *, options: BatchOptions) -> None:
    """Run the batches of a map."""
    with _exit_unless_loaded():
        require_libraries("map_batches")
        from .pipeline import BatchPipeline

        if options.format == "pandas":  # a loaded model should not wait for that
            importlib.import_module("pandas")
        function, prepare, *prepare_each = load()
        draw_apart(function)  # the records that share a batch differ from run to run
    try:
        BatchPipeline(function, prepare, options, classes, *prepare_each).run()
    except UnusableResult as error:
        error.end_task()
    except BaseException as error:  # the interpreter would wait for threads that wait for the worker
        exit_process(format_trace(error))
