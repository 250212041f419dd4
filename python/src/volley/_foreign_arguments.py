# SPDX-License-Identifier: Apache-2.0
"""Answers the arguments of other libraries, such as Ray Data, Daft and `datasets`, with those of Volley."""

from __future__ import annotations

from collections.abc import Mapping

from ._errors import VolleyError

# The functions that have the argument, or None for all; the names in other libraries; what to write. The first match counts.
_ADVICE = (
    (("map_batches",), "batch_size", "use batch="),
    (("map",), "batch_size batched", "use volley.map_batches, whose function gets up to batch= records"),
    (("map",), "chunksize", "use batch="),
    (("map_batches",), "limit nrows max_rows n_rows", "use head= to try the first records"),
    (("map_batches",), "batched", "leave it out: the function always gets a batch"),
    (("map_batches",), "batch_format", 'use format=, which is "numpy", "arrow" or "pandas"'),
    (("map_batches",), "fn_constructor_args fn_constructor_kwargs init_args", "use init=, with a tuple or a dict"),
    (("map_batches",), "input_columns", "use columns="),
    (("map_batches",), "remove_columns", "use keep=, which names the columns that stay"),
    (("map_batches",), "collate_fn", "use prepare= for a batch, or prepare_each= for a record"),
    (("map_batches",), "return_dtype features", "leave it out: the columns get the types of the results"),
    (("map_batches",), "zero_copy_batch", "leave it out: the function may always change its batch"),
    (("map_batches",), "on_error", 'use errors="skip"'),
    (("map",), "on_error", 'use errors="return"'),
    (None, "fn_constructor_args fn_constructor_kwargs init_args", "give a subclass whose __init__ needs no arguments"),
    (None, "fn_args fn_kwargs", "give the function its further arguments with functools.partial"),
    (None, "num_gpus gpus", "use gpu="),
    (None, "num_cpus cpus", "use cpu="),
    (None, "memory_bytes", "use memory="),
    (None, "max_retries", "use retries="),
    (None, "load_from_cache_file", "use fresh=True to compute everything again"),
    (None, "compute num_proc num_workers max_concurrency", "use concurrency=, which is the number of processes"),
)


def refuse_foreign_arguments(needs: Mapping[str, object], caller: str = "") -> None:
    """`caller` is the name of Volley's function. The error is of the class that any other unknown key gives."""
    given = [name for name, value in needs.items() if value is not None and value != ()]  # the others are left out of the job
    lines = [f"{name}= is not an option here: {advice}" for name in given if (advice := _find_advice(name, caller))]
    if lines:
        raise VolleyError("\n".join(lines))


def _find_advice(name: str, caller: str) -> str:
    for callers, names, advice in _ADVICE:
        if name in names.split() and (callers is None or caller in callers):
            return advice
    return ""
