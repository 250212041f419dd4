# SPDX-License-Identifier: Apache-2.0
"""Classes and functions that have moved since a release, and whose place is part of what users have stored.

Stored pickles name the first module. So does the identity of a function, so that a move runs nothing again.
"""

# The name, its first module and its module today. List what a stored value may hold, or a user's function may refer to.
_MOVES = (
    ("BatchLoader", "volley._batch_function", "volley._batches.function"),
    ("Failure", "volley._pickling", "volley._failure"),
    ("JobFailed", "volley._errors", "volley._job"),
    ("map_batches", "volley._map_batches", "volley._batches.map_batches"),
)
CURRENT_MODULES = {(first, name): current for name, first, current in _MOVES}
FIRST_MODULES = {(current, name): first for name, first, current in _MOVES}
