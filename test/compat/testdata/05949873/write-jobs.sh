# SPDX-License-Identifier: Apache-2.0
#
# The jobs that write-servers.sh and write-project.sh have in common. Both read this file in the folder of their project.

await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }
finish() { cat >"$1.yaml" && volley run "$1.yaml" "${@:2}"; }

# An adaptive search. The second job has taken over four points and drawn two more, of which the first has failed.
finish search <<'END'
run: |
  echo "loss=$((({width} - 70) * ({width} - 70)))"
  [ "$VOLLEY_INDEX $VOLLEY_ATTEMPT" != "4 1" ]
sweep: {sampler: tpe, points: 4, startupPoints: 3, seed: 7, params: {width: {int: [1, 200]}}}
concurrency: 1
metric: {name: loss, goal: min, pattern: 'loss=(\S+)'}
END
sed -i 's/points: 4/points: 6/' search.yaml
volley run search.yaml || true

# Metric files, a score and a mean over seeds. The second job has read the results again for one more output, and is pinned.
cat >fit.sh <<'END'
mkdir logs
printf 'epoch,loss\n1,9\n2,%s\n3,8\n' $(($1 + $2)) >logs/metrics.csv
echo "model $1 $2" >model.bin
echo "notes $1 $2" >notes.txt
END
finish fit <<'END'
description: Fits the model
command: [sh, fit.sh, "{width}", "{seed}"]
sweep: {params: {width: [1, 4], seed: [0, 1]}}
metric: {name: loss, goal: min, score: best, over: seed}
outputs: [model.bin]
END
sed -i 's/model.bin/model.bin, notes.txt/' fit.yaml
volley run fit.yaml
volley pin fit

# It fails after its first checkpoint, which has an output. The next attempt gets the words of resumeArgs.
cat >train.sh <<'END'
echo "attempt with '$*'" >>history.txt
[ $# != 0 ] && exit
mkdir -p saves
echo 1 >saves/step-1
exit 1
END
finish train <<'END' || true
command: [sh, train.sh]
checkpoint: {dir: saves, resumeArgs: [--resume, saves/step-*]}
outputs: [history.txt]
END

# A table whose parts the tasks have written.
volley results search --data-only --file points.parquet
printf 'shard\na\nb\n' >shards.csv
finish parts <<'END'
run: cat points.parquet > "$VOLLEY_PART"
map: {over: shards.csv, shard: {rows: 1}}
results: {to: table, writer: tasks}
END

# No clock fires it. Its first day was repaired with a mark, and its second has failed.
cat >book.sh <<'END'
echo "booked $VOLLEY_DAY in job $VOLLEY_JOB_ID" | tee booking.txt
END
cat >billing.yaml <<'END'
schedule: {at: "02:00", zone: UTC}
steps:
  book: {run: sh book.sh, outputs: [booking.txt]}
  send: {after: book, run: exit 1}
  file: {after: send, run: cat booking.txt, inputs: [{job: book, files: [booking.txt]}]}
END
volley schedule create billing.yaml
volley schedule pause billing
volley wait "$(volley schedule run billing --day 2026-05-01 -o name)" || true
volley mark billing send --reason "sent by hand"
await volley wait billing
volley wait "$(volley schedule run billing --day 2026-05-02 -o name)" || true

# It waits for an event, and then runs a task for each item that its first step has reported.
cat >export.yaml <<'END'
steps:
  list:
    run: |
      echo '{"tables": ["orders", "stock"]}' > results.json
  copy:
    after: list and event.approved
    run: echo copied {table}
    sweep: {params: {table: {each: "{list.tables}"}}}
END
volley submit export.yaml --day 2026-05-01
await volley wait export.list
