# SPDX-License-Identifier: Apache-2.0
"""The optional libraries with which tasks write parts."""

import importlib.util
import sys

from .._errors import VolleyError

LIBRARIES = ("numpy", "pyarrow")


def require_libraries(purpose: str) -> None:
    missing = [name for name in LIBRARIES if not importlib.util.find_spec(name)]
    if missing:
        raise VolleyError(f"{purpose} needs the extra volley-batch[batches]: pip install {' '.join(missing)}")


def is_instance(source: object, module: str, *classes: str) -> bool:
    """It imports nothing, and the script may have a module of its own with that name."""
    return isinstance(source, tuple(getattr(sys.modules.get(module), name, ()) for name in classes))
