# SPDX-License-Identifier: Apache-2.0
"""The edition that a script has asked for."""

from __future__ import annotations

import sys

_EDITIONS = (2027,)

_script_edition: int | None = None


def edition(year: int | None) -> None:
    """Give all later jobs of this script the defaults of an edition, unless they name their own. None ends that."""
    global _script_edition
    _script_edition = _check_edition(year)


def choose_edition(own: object) -> int | None:
    """Return a call's own edition, or else the script's."""
    if own is not None:
        return _check_edition(own)
    assigned = vars(sys.modules["volley"]).get("edition", edition)  # `volley.edition = 2027` replaces the function
    return _script_edition if callable(assigned) else _check_edition(assigned)


def _check_edition(year: object) -> int | None:
    if year is None:
        return None
    if str(year) not in map(str, _EDITIONS):
        raise ValueError(f"edition is {year!r}: this version of Volley knows {', '.join(map(str, _EDITIONS))}")
    return int(str(year))
