#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# write-source.sh PROGRAM ARCHIVE
#
# Has a release take out a result of Python with `get --source`, and packs only that folder. Its one package is a local
# wheel, so that the test needs no index.
set -euo pipefail
program=$(realpath "$1")
archive=$(realpath "$2")
root=/tmp/volley-stored-source
mkdir "$root"
trap 'rm -rf "$root"' EXIT
cd "$root"

clean() { env -i PATH="$root/env/bin:/usr/bin:/bin" VIRTUAL_ENV="$root/env" HOME="$root/home" TZ=UTC PIP_CONFIG_FILE=/dev/null "$@"; }

info=losses-1.0.dist-info
mkdir $info project
echo 'BEST_DEPTH = 4' >losses.py
printf 'Metadata-Version: 2.1\nName: losses\nVersion: 1.0\n' >$info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >$info/WHEEL
printf '%s,,\n' losses.py $info/{METADATA,WHEEL,RECORD} >$info/RECORD
python3 -m zipfile -c losses-1.0-py3-none-any.whl losses.py $info
/usr/bin/python3 -m venv --without-pip env
python3 -m pip --python env/bin/python install --quiet --no-index --force-reinstall ./*.whl

cd project
truncate -s 65M train.bin # too large to be stored
cat >fit.py <<'END'
import os
import sys

import losses

print("loss", (int(sys.argv[1]) - losses.BEST_DEPTH) ** 2, os.environ["SPLIT"], os.path.getsize(sys.argv[2]))
END
cat >fit.yaml <<'END'
command: [python3, fit.py, "{depth}", train.bin]
env: {SPLIT: test}
sweep: {params: {depth: [2, 5]}}
metric: {name: loss, goal: min, pattern: 'loss (\S+)'}
END
clean "$program" run fit.yaml
clean "$program" get fit --best 1 --source --to winner
tar -cf - winner | gzip -9n >"$archive"
