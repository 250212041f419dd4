# SPDX-License-Identifier: Apache-2.0
"""Loads the hook of Volley's proxy, and gives way to the next sitecustomize. Every version of Python must get through this file."""

import os
import sys

if sys.hexversion >= 0x03060000:
    __import__("volley_proxy_hook")
sys.path[:] = [entry for entry in sys.path if entry != os.path.dirname(__file__)]
this_module = sys.modules.pop("sitecustomize")  # Python 2 clears a module that nothing refers to
__import__("sitecustomize")  # if there is none, the error is the one that the module `site` expects
