# SPDX-License-Identifier: Apache-2.0
#
# The jobs that write-servers.sh and write-project.sh have in common. Both read this file in the folder of their project.

await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }
finish() { cat >"$1.yaml" && volley run "$1.yaml" "${@:2}"; }

volley notify create ops --command 'cat >> messages.txt'
# Its message waits for a folder that only the test makes.
volley notify create away --command 'cat >> inbox/messages.txt'

# Outputs and histories. The second job has reused some.
cat >fit.sh <<'END'
for epoch in 1 2 3; do echo "epoch $epoch loss=$((60 / epoch / $1))"; done
mkdir plots
echo "curve $1" >plots/loss.txt
echo "model $1" >model.bin
END
finish fit <<'END'
command: [sh, fit.sh, "{width}"]
sweep: {params: {width: [1, 2]}}
metric: {name: loss, goal: min, pattern: 'epoch (?P<step>\d+) loss=(\S+)'}
outputs: [model.bin, plots]
notify: {to: ops, on: ended}
END
sed -i 's/1, 2/1, 2, 5/' fit.yaml
volley run fit.yaml

# The last task is stopped early.
finish pruned <<'END'
run: echo loss={x}; [ {x} != 9 ] || sleep 600
sweep: {params: {x: [2, 1, 9]}}
concurrency: 1
metric: {name: loss, goal: min, pattern: 'loss=(\S+)'}
stop: {rule: asha, maxStep: 9}
END

# It fails after its first checkpoint, which has a history and no outputs.
finish train <<'END' || true
run: |
  n=$(cat checkpoint/step 2>/dev/null || echo 0)
  echo "step $((n+1)) loss=$((9-n))"; echo $((n+1)) > checkpoint/step
  [ $n -gt 0 ] && echo "resumed at $n" > weights.bin
checkpoint: {}
metric: {name: loss, goal: min, pattern: 'step (?P<step>\d+) loss=(\S+)'}
outputs: [weights.bin]
notify: {to: away, on: failed}
END

finish squares <<'END'
run: |
  echo "{\"value\": $(({x} * {x}))}" > results.json
sweep: {params: {x: [2, 3]}}
results: {to: table, format: jsonl}
END

# A crawl that has stopped at its depth, and a map over its rows with outputs for each record.
printf 'page\np\n' >start.csv
finish crawl <<'END'
run: |
  echo "{\"add\": [\"{page}a\", \"p\"]}" > "$VOLLEY_RESULTS"
map: {over: start.csv, grow: {maxRecords: 10, maxDepth: 1}}
END
finish pages <<'END'
run: echo "text of {page}" > page.txt
map: {over: {job: crawl}}
outputs: [page.txt]
END

finish ranks <<'END'
run: echo "rank $RANK at {x}"
sweep: {params: {x: [1, 2]}}
resources: {cpu: 0.5}
multiNode: {nodes: 2, shareWorkers: true}
END

finish sales --day 2026-05-01 <<'END' || true
steps:
  load: {run: exit 3, mayFail: true}
  repair: {after: load.exit == 3, run: echo repaired}
  unused: {after: load, run: echo never}
  count:
    after: load or repair
    run: |
      echo '{"rows": 2}' > results.json
  report: {after: count.rows > 0, run: "echo {count.rows} rows on {day}; false"}
END

# No clock fires these: one is for a far day, and the other is paused.
echo 'echo "$(cat model.bin) on $VOLLEY_DAY"' >score.sh
cat >score.yaml <<'END'
schedule: at(2060-01-01T00:00:00)
run: sh score.sh
inputs: [{job: fit, files: [model.bin], of: best}]
END
cat >nightly.yaml <<'END'
schedule: {days: workday, at: "25:30", zone: Asia/Tokyo, overlap: queue}
steps:
  score: {run: sh score.sh > score.txt, inputs: [{job: fit, files: [model.bin], of: best}], outputs: [score.txt]}
  report: {run: cat score.txt, inputs: [{job: score, files: [score.txt]}]}
END
volley schedule create score.yaml nightly.yaml
volley schedule pause nightly
volley schedule run score --day 2026-05-01
await volley wait score

# It waits for an event, and then needs the files of a step and of another job.
cat >release.yaml <<'END'
notify: {to: ops, on: ended}
steps:
  build: {run: echo package > package.txt, outputs: [package.txt]}
  publish:
    after: build and event.approved
    run: cat package.txt model.bin
    inputs: [{job: build, files: [package.txt]}, {job: fit, files: [model.bin], of: best}]
END
volley submit release.yaml --day 2026-05-01
await volley wait release.build
