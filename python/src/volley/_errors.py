# SPDX-License-Identifier: Apache-2.0
"""The base of Volley's errors."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._finding import Finding


class VolleyError(Exception):
    """Volley could not do what was asked. `status` is the exit status that the command has for it."""

    status = 2

    @functools.cached_property
    def warnings(self) -> list[Finding]:
        """Those of the call or its job, the gravest first."""
        return []
