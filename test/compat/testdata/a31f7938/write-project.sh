#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# write-project.sh PROGRAM ARCHIVE
#
# Has a release run job files in a project, and packs the project with its .volley.
set -euo pipefail
archive=$(realpath "$2")
root=/tmp/volley-stored-project
mkdir -p "$root"/{bin,project/lib,project/texts}
trap 'rm -rf "$root"' EXIT
cp "$1" "$root/bin/volley"
cd "$root/project"

# Tasks get variables of the submitter, and so these are stored.
volley() { env -i PATH=/usr/bin:/bin HOME="$root/home" "$root/bin/volley" "$@"; }
job() { cat >"$1.yaml" && volley run "$1.yaml" -j 2; }

printf 'id,city name\n1,Oslo\n2,Lima\n3,Kyoto\n' >cities.csv
printf 'lr,opt\n1e-4,adam\n2.0,sgd\n' >points.csv
printf '{"id": 1, "cfg": {"lr": 0.1}}\n{"id": 2, "cfg": {"lr": 0.25}}\n' >configs.jsonl
echo one >texts/a.txt
echo two words >texts/b.txt
echo 'note=kept' >lib/settings.sh
cat >work.sh <<'END'
. lib/settings.sh
echo "point $1"
echo "model $1" >model.bin
printf '{"loss": 0.%s, "note": "%s", "eval": {"f1": 0.5}}' "$1" "$note" >results.json
[ "$1" != 2 ] || exit 3
END
cat >rows.sh <<'END'
tail -n +2 "$1" | while IFS=, read -r id name; do
  echo "{\"id\": \"$id\", \"letters\": ${#name}}"
done >results.jsonl
END

# The second job of each of these names has reused results.
job sweep <<'END' || true
command: [sh, work.sh, "{x}"]
sweep: {params: {x: [1, 2, 3]}}
metric: {name: loss, goal: min}
END
sed -i 's/1, 2, 3/1, 2, 3, 4/' sweep.yaml
volley run sweep.yaml || true
job rows <<'END'
command: [sh, rows.sh, "{records}"]
map: {over: cities.csv, shard: {rows: 2}}
END
echo 4,Quito >>cities.csv
volley run rows.yaml

job table <<'END'
run: echo {lr} {opt}
sweep: {sampler: file, file: points.csv}
END
job sampled <<'END'
run: echo {lr} {width}
sweep: {sampler: sobol, points: 4, seed: 7, params: {lr: {float: [0.001, 0.1], scale: log}, width: [16, 32]}}
END
job configs <<'END'
run: echo "$VOLLEY_PARAMS"
map: {over: configs.jsonl}
END
job texts <<'END'
run: wc -w < {path}
map: {over: "texts/*.txt"}
END
job train <<'END' || true
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"; n=$(cat step 2>/dev/null || echo 0)
  echo "begins at $n"; echo $((n+1)) > step; [ $n -gt 0 ]
checkpoint: {}
END
job prepare <<'END'
run: echo "part {index} of {size}"
array: 2
END
job each <<'END'
run: echo "after {index}"
array: 2
dependsOn: [{job: prepare, type: N_TO_N}]
END
job report <<'END'
run: echo report
dependsOn: [{job: each}]
END
cat >greet.yaml <<'END'
run: sh work.sh 5 && echo Ref::greeting Ref::who
parameters: {greeting: hello}
END
volley definition register greet.yaml
volley run --definition greet --param who=world

rm -rf .volley/worker/bin # a copy of the program
find . -type s -delete
tar -cf - . | gzip -9n >"$archive"
