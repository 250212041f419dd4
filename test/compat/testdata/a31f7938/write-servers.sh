#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# write-servers.sh PROGRAM ARCHIVE
#
# Has a release write the directories of a coordinator and of a worker, kills both while
# they work, and packs what they leave. Needs Linux.
set -euo pipefail
archive=$(realpath "$2")
root=/tmp/volley-stored-0000000000 # storedRoot of the test
mkdir "$root"
scratch=$(mktemp -d /tmp/volley-XXXXXX)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$root" "$scratch"' EXIT
cp "$1" "$scratch/volley"
cd "$root"
export PATH=$scratch:/usr/bin:/bin HOME=$scratch/home XDG_CONFIG_HOME=$scratch/config VOLLEY_ADDR=127.0.0.1:${PORT:-17480}

await() { until "$@" >/dev/null 2>&1; do sleep 0.05; done; }
job() { cat >"$1.yaml" && volley submit "$1.yaml" -o name; }
running() { [ "$(volley ls "$1" --state running -o name | wc -l)" = "$2" ]; }

printf 'id,city name\n1,Oslo\n2,Lima\n3,Kyoto\n' >cities.csv
cat >work.sh <<'END'
echo "point $1"
echo "warning $1" >&2
printf '{"loss": 0.%s, "eval": {"f1": 0.5}}' "$1" >results.json
[ "$1" != 2 ] || exit 3
END
cat >rows.sh <<'END'
tail -n +2 "$1" | while IFS=, read -r id name; do
  if [ "$id" = 2 ]; then echo '{"id": "2", "error": "no such city"}'; else echo "{\"id\": \"$id\", \"letters\": ${#name}}"; fi
done >results.jsonl
END
# Waits for a file. A task that runs again, where there is no such directory, fails.
cat >gate.sh <<END
echo "before the gate"
cd $root && [ -d gates ] || exit 99
until [ -e "gates/\$1" ]; do sleep 0.01; done
END
mkdir gates

volley coordinator --data coordinator --listen "$VOLLEY_ADDR" --keep-age 36500d 2>>"$scratch/log" &
coordinator=$!
await volley ls
volley worker --data worker --name stored --cpus 16 --memory 8GiB --notices none --task-user none 2>>"$scratch/log" &
worker=$!

# In the snapshot.
volley limit create api --rate 1000/day --burst 100 --concurrency 8
volley share set @vision --weight 2
volley quota set @vision --gpus 8
volley pool set steady --nodes '*' --cpus 12
volley queue set night --tier 10 --pools steady --cancel-blocked node-size=10m
cat >greet.yaml <<'END'
run: sh work.sh 5 && echo Ref::greeting Ref::who
parameters: {greeting: hello}
END
volley definition register greet.yaml --tag team=vision
volley submit --definition greet --param who=world
job sweep <<'END'
command: [sh, work.sh, "{x}"]
sweep: {params: {x: [1, 2, 3]}}
metric: {name: loss, goal: min}
retry: {attempts: 2}
limits: [api]
tags: {ticket: OPS-17}
END
job rows <<'END'
command: [sh, rows.sh, "{records}"]
map: {over: cities.csv, shard: {rows: 2}, onError: skip}
queue: night
END
job train <<'END'
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"; n=$(cat step 2>/dev/null || echo 0)
  echo "begins at $n"; echo $((n+1)) > step; [ $n -gt 0 ]
checkpoint: {every: 1s}
END
TOKEN=made-up job waiting <<'END'
run: sh work.sh 7 && echo "the token has ${#TOKEN} characters"
array: 2
secrets: [TOKEN]
placement: {labels: {site: new}}
END
job cancelled <<'END'
run: "true"
array: 1000000
placement: {labels: {site: nowhere}}
END
volley cancel cancelled
volley wait greet sweep rows train || true
sed -i 's/1, 2, 3/1, 2, 3, 4/' sweep.yaml
volley submit sweep.yaml --reuse
volley wait sweep || true
until compgen -G 'coordinator/journal/snapshots/*' >/dev/null; do # after 8192 records
  for _ in $(seq 50); do
    volley queue set filler --cpu-on-gpu-nodes
    volley queue set filler --cpu-on-gpu-nodes=false
  done >/dev/null
done

# In records after it.
volley quota set '*' --jobs 1000
volley definition register greet.yaml --param greeting=welcome
echo 4,Quito >>cities.csv
volley submit rows.yaml --reuse
volley wait rows
job dependent <<'END'
run: echo "after {index}"
array: 2
dependsOn: [{job: waiting, type: N_TO_N}]
END

# These end after the coordinator: their reports and rows are in worker/spool.
job spooled <<'END'
run: sh gate.sh spooled && sh rows.sh {records}
map: {over: cities.csv, shard: {rows: 2}, onError: skip}
END
# These end after the worker: their ends are in worker/supervisor/spool, and their results
# in their working directories.
job orphaned <<'END'
run: sh gate.sh orphaned && sh work.sh {x}
sweep: {params: {x: [1, 2, 3]}}
metric: {name: loss, goal: min}
END
# This one dies with the supervisor, and runs again.
job interrupted <<'END'
run: sh gate.sh never; echo "ran again"
END
await running spooled 2
await running orphaned 3
await volley logs interrupted

kill -9 $coordinator
touch gates/spooled
sleep 5
kill -9 $worker
touch gates/orphaned
sleep 5
kill -9 "$(cat worker/supervisor/pid)"
rm -rf gates worker/bin # the latter is a copy of the program
find . -type s -delete
tar -cf - . | gzip -9n >"$archive"
