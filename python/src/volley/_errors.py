# SPDX-License-Identifier: Apache-2.0
"""The base of Volley's errors."""


class VolleyError(Exception):
    """Volley could not do what was asked. `status` is the exit status that the command has for it."""

    status = 2
