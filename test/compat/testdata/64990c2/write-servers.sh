#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
#
# write-servers.sh PROGRAM ARCHIVE
#
# Has a release write the directories of a coordinator and of a worker, kills both while
# they work, and packs what they leave. Needs Linux, python3 and strace.
set -euo pipefail
program=$(realpath "$1")
archive=$(realpath "$2")
root=/tmp/volley-stored-0000000000 # storedRoot of the test
mkdir "$root"
scratch=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$root" "$scratch"' EXIT
cd "$root"
export HOME=$scratch/home XDG_CONFIG_HOME=$scratch/config VOLLEY_ADDR=127.0.0.1:${PORT:-17480}

volley() { "$program" "$@"; }
await() { until "$@" >/dev/null 2>&1; do sleep 0.05; done; }
job() { cat >"$1.yaml" && volley submit "$1.yaml" -o name; }
running() { [ "$(volley ls "$1" --state running -o name | wc -l)" = "$2" ]; }

echo 'devices: [{count: 2, name: NVIDIA H200, memory: 141GiB}]' >gpus.yaml
printf 'a,b\n1,x\n2,y\n' >rows.csv
cat >work.sh <<'END'
echo "point $1"
echo "warning $1" >&2
printf '{"loss": 0.%s, "note": "kept"}' "$1" >results.json
[ "$1" != 2 ] || exit 3
END
# Waits for a file. A task that runs again, where there is no such directory, fails.
cat >gate.sh <<END
echo "before the gate"
[ -d $root/gates ] || exit 99
until [ -e "$root/gates/\$1" ]; do sleep 0.01; done
END
mkdir gates

"$program" coordinator --data coordinator --listen "$VOLLEY_ADDR" --keep-age 36500d 2>>"$scratch/log" &
coordinator=$!
await volley ls
"$program" worker --data worker --name stored --cpus 16 --memory 8GiB --fake-gpus gpus.yaml --notices none --task-user none 2>>"$scratch/log" &
worker=$!

# In the snapshot.
volley limit create api --rate 1000/day --burst 100 --concurrency 8
volley limit create llm --rate 600/1m --burst 10 --dimension tokens=90000/1m --credit
volley queue set night --cpu-on-gpu-nodes --gpu-idle-reclaim 30m
job sweep <<'END'
command: [sh, work.sh, "{x}"]
sweep: {params: {x: [1, 2, 3]}}
metric: {name: loss, goal: min}
retry: {attempts: 2}
limits: [api, {name: llm, tokens: 100}]
labels: {team: vision}
END
job rows <<'END'
run: echo "{a} {b}"
map: {over: rows.csv}
queue: night
END
job train <<'END'
run: |
  cd "$VOLLEY_CHECKPOINT_DIR"; n=$(cat step 2>/dev/null || echo 0)
  echo "begins at $n"; echo $((n+1)) > step; [ $n -gt 0 ]
checkpoint: {every: 1s}
END
job ranks <<'END'
run: echo "rank $RANK of $WORLD_SIZE"
multiNode: {nodes: 2, shareWorkers: true}
END
job waiting <<'END'
command: [sh, work.sh, "7"]
array: 2
placement: {labels: {site: new}}
END
job cancelled <<'END'
run: "true"
array: 1000000
placement: {pool: nowhere}
END
volley cancel cancelled
volley wait sweep rows train ranks || true
until compgen -G 'coordinator/journal/snapshots/*' >/dev/null; do # after 8192 records
  for _ in $(seq 50); do
    volley queue set filler --cpu-on-gpu-nodes
    volley queue set filler --cpu-on-gpu-nodes=false
  done >/dev/null
done

# In records after it.
volley limit set api --rate 2000/day
volley limit create web --rate 1/2s --per-key
volley queue set notebooks --gpu-idle-reclaim 1h
job dependent <<'END'
run: echo "after {index}"
array: 2
dependsOn: [{job: waiting, type: N_TO_N}]
END

# These end after the coordinator: their reports are in worker/spool.
job spooled <<'END'
run: sh gate.sh spooled && sh work.sh {x}
sweep: {params: {x: [1, 2]}}
metric: {name: loss, goal: min}
inputs: [gate.sh, work.sh]
END
# These end just before the worker, which has read their results and not reported
# them: the results are in worker/supervisor/spool.
job noted <<'END'
run: |
  sh gate.sh noted && echo '{"loss": 0.4{index}, "note": "read by the worker"}' > results.json
array: 4
metric: {name: loss, goal: min}
inputs: [gate.sh]
END
# These end after the worker: their ends are in worker/supervisor/spool, and their results
# in their working directories.
job orphaned <<'END'
run: sh gate.sh orphaned && sh work.sh {x}
sweep: {params: {x: [1, 2, 3]}}
metric: {name: loss, goal: min}
inputs: [gate.sh, work.sh]
END
cat >socket.py <<'END'
import _socket, os
s = _socket.socket(_socket.AF_UNIX)
s.connect(os.environ["VOLLEY_SOCKET"])
s.sendall(b'{"metrics": {"accuracy": 0.75}}\n')
END
job equipped <<'END'
run: python3 socket.py && sh gate.sh orphaned && echo "after the gate"
resources: {gpu: 0.5}
limits: [api]
inputs: [gate.sh, socket.py]
END
job unsaved <<'END'
run: sh gate.sh orphaned && echo 41 > "$VOLLEY_CHECKPOINT_DIR/step" && exit 1
checkpoint: {}
inputs: [gate.sh]
END
# This one dies with the supervisor, and runs again.
job interrupted <<'END'
run: sh gate.sh never; echo "ran again"
inputs: [gate.sh]
END
await running spooled 2
await running noted 4
await running orphaned 3
for name in equipped unsaved interrupted; do await volley logs "$name"; done
await grep -r accuracy worker/sock

kill -9 $coordinator
touch gates/spooled
await grep -r '"loss": *0.1' worker/spool
sleep 1
# The worker is killed as it is about to write its next report.
strace -f -p $worker -P "$root"/worker/spool/*.spool -e trace=pwrite64 -e inject=pwrite64:error=EIO:signal=KILL 2>"$scratch/strace" &
await grep attached "$scratch/strace"
touch gates/noted
wait $worker || true
touch gates/orphaned
sleep 3
kill -9 "$(cat worker/supervisor/pid)"
grep -rq 'read by the worker' worker/supervisor/spool
rm -r gates worker/bin # the latter is a copy of the program
find . -type s -delete
tar -cf - . | gzip -9n >"$archive"
