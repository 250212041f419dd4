# SPDX-License-Identifier: Apache-2.0
"""Modules that have moved since a release, and whose names are part of what users have stored."""

# By their first names. A function's identity has those, so that a move runs nothing again, and so have stored pickles.
CURRENT_NAMES = {
    "volley._batch_function": "volley._batches.function",  # BatchLoader, in the identity of each map_batches
    "volley._map_batches": "volley._batches.map_batches",  # a function may refer to it
    "volley._source_file": "volley._batches.source_file",  # SourceError, in the errors of records
}
FIRST_NAMES = {current: first for first, current in CURRENT_NAMES.items()}
