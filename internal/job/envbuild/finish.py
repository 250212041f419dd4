# SPDX-License-Identifier: Apache-2.0
"""Copies the packages and scripts that no index has into the environment whose Python runs this."""

import glob
import os
import re
import sys
import sysconfig

site = sysconfig.get_path("purelib")
for folder, _, names in os.walk("site"):
    target = os.path.join(site, os.path.relpath(folder, "site"))
    os.makedirs(target, exist_ok=True)
    for name in names:
        os.replace(os.path.join(folder, name), os.path.join(target, name))  # the old file may be a link into uv's cache

start = b"#!/bin/sh\n'''exec' \"" + os.fsencode(sys.executable) + b'" "$0" "$@"\n' + b"' '''\n"
for path in glob.glob("bin/*"):
    if not re.match(r"bin/(python[\d.]*$|[Aa]ctivate)", path):
        with open(path, "rb+") as file:
            text = re.sub(rb"\A#!(.*python.*\n|/bin/sh\n'''exec'.*\n' '''\n)", lambda _: start, file.read())
            file.seek(0)
            file.truncate(file.write(text))
        os.replace(path, os.path.join(sys.prefix, path))

with open(os.path.join(site, "00-volley.pth"), "w") as paths:
    paths.write("import os, sys; sys.path += filter(None, os.environ.get('VOLLEY_EDITABLE_PATH', '').split(':'))\n")
