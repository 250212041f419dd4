# SPDX-License-Identifier: Apache-2.0
"""Prints the fields of pyenv.Interpreter. The arguments are a search path and module names; none of them is imported."""

import sys

sys.path[:] = filter(None, sys.path)  # a json.py in the current folder must not run


def main() -> None:
    import glob
    import importlib.util
    import json
    import os

    library = os.path.dirname(os.__file__)
    sites = [path for path in sys.path if path.endswith("-packages")]
    pips = [library + "/ensurepip/_bundled/pip-*.whl", "/usr/share/python*-wheels/pip-*.whl"]
    pips += [site + "/pip/__pip-runner__.py" for site in sites]
    standard = glob.glob(library + "/*") + glob.glob(library + "/lib-dynload/*")
    sys.path += filter(os.path.isabs, sys.argv[1].split(":"))
    facts = {
        "Path": os.path.realpath(sys.executable),
        "Version": ".".join(map(str, sys.version_info[:2])),
        "Sites": sites,
        "Pip": next((path for pattern in pips for path in glob.glob(pattern)), ""),
        "Standard": [*sys.builtin_module_names, "__main__", *(os.path.basename(path).split(".")[0] for path in standard)],
        "Missing": [name for name in sys.argv[2:] if name.isidentifier() and name not in sys.modules and not importlib.util.find_spec(name)],
    }
    print("\n" + json.dumps(facts))


main()
