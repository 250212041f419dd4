# SPDX-License-Identifier: Apache-2.0
"""Loads Volley's hook, and gives way to the user's own sitecustomize. Every version of Python must get through this file."""

import os
import sys

if hasattr(sys, "addaudithook") and "PET_MASTER_PORT" in os.environ:
    __import__("volley_launchers")
if hasattr(sys, "addaudithook") and "VOLLEY_READS" in os.environ:
    __import__("volley_reads_hook")
sys.path[:] = [entry for entry in sys.path if entry != os.path.dirname(__file__)]
this_module = sys.modules.pop("sitecustomize")  # Python 2 clears a module that nothing refers to
__import__("sitecustomize")  # if there is none, the error is the one that the module `site` expects
