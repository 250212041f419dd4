# SPDX-License-Identifier: Apache-2.0
#
# The jobs that write-servers.sh and write-project.sh have in common. Both read this file in the folder of their project.

await() { until "$@" >/dev/null 2>&1; do sleep 0.2; done; }
finish() { cat >"$1.yaml" && volley run "$1.yaml" "${@:2}"; }

# A sweep through a configuration file, which is ranked for each data set. Only it and `deleted` use the queue lab.
volley queue set lab --default-timeout 4h --max-timeout 2d --max-disk 1GiB
printf 'data: none\nwidth: 0\n' >config.yaml
cat >fit.sh <<'END'
width=$(sed -n 's/^width: //p' config.yaml)
printf 'epoch,loss,accuracy\n1,9,0.1\n2,%s,0.7\n3,8,0.2\n' "$width" >metrics.csv
echo model $(cat config.yaml) | tee model.bin
END
finish fit <<'END'
command: [sh, fit.sh]
queue: lab
sweep: {config: config.yaml, params: {data: [iris, wine], width: [1, 4]}}
metric: {name: loss, goal: min, score: best, per: data}
outputs: [model.bin]
END
finish final <<'END'
run: echo {data} {width} {seed}
sweep: {points: {job: fit, best: 1}, params: {seed: [7]}}
END

# Only the usage totals know of this job.
finish deleted <<'END'
run: sleep 2
queue: lab
END
volley rm deleted

# Answers of every kind that a limit keeps. The hosts do not exist: requests go to the job's own proxy, whose port is no part of them.
api=127.0.0.1:${API_PORT:-17482}
python3 "$here/serve_api.py" "${api#*:}" 2>/dev/null &
api_server=$!
await bash -c "</dev/tcp/${api/://}"
volley limit create llm --rate 100/1s --answer-path /v2/translate --price input=2.5,output=10
volley limit create search --rate 100/1s --answer-age 36500d
cat >ask.sh <<'END'
ask() { curl -q -sSf -H 'Authorization: Bearer made-up' "$@" | cut -d '"' -f 4; }
post() { ask -H 'Content-Type: application/json' -d "$2" "http://llm.invalid$1"; }
echo "page by its header: $(ask "http://llm.invalid/$1/lasting")"
echo "page by its tag: $(ask "http://llm.invalid/$1/tagged")"
echo "page by the limit's age: $(ask "http://search.invalid/find?q=$1")"
for sample in 1 2; do
  echo "sample $sample: $(post /v1/chat/completions '{"model": "small", "messages": [{"role": "user", "content": "'$1'"}]}')"
done
echo "named path: $(post /v2/translate '{"text": "'$1'"}')"
END
printf 'word\nfox\nowl\n' >words.csv
finish ask --env "http_proxy=http://$api" <<'END'
run: sh ask.sh {word}
map: {over: words.csv}
concurrency: 1
proxy: {llm.invalid: llm, search.invalid: search}
budget: 5
END
for record in 0 1; do volley logs ask:$record >bought-$record.txt; done
kill $api_server

# A table whose parts the tasks have written. Tuesday was added to Monday, and then a run without `add` has set Monday's rows aside.
mkdir rows
for width in 1 4; do volley results fit --where "width == $width" --columns data,width --file rows/$width.parquet; done
cat >parts.yaml <<'END'
run: cat rows/{width}.parquet > "$VOLLEY_PART"
inputs: [rows]
map: {over: day.csv, shard: {rows: 1}, key: width}
results: {to: table, writer: tasks}
END
printf 'width\n1\n' >day.csv
volley run parts.yaml
printf 'width\n4\n' >day.csv
volley run parts.yaml --set results.add=true
volley run parts.yaml

# Four ranks on two nodes save their shards, and then the job fails. The next attempt prints what it finds, and saves another step.
cat >ranks.sh <<'END'
set -e
save() { mkdir -p out/step-$1 && echo "$1.$RANK" >out/step-$1/__${RANK}_0.distcp; }
if [ "$1" = --resume ]; then
  echo resumed with $(cat out/step-1/.metadata out/step-1/*)
  save 2
  exit
fi
[ "$VOLLEY_ATTEMPT" = 1 ]
save 1
[ "$RANK" != 0 ] || echo metadata >out/step-1/.metadata
barrier=$VOLLEY_SUBMIT_DIR/barrier-$VOLLEY_JOB_ID
touch "$barrier-$RANK"
[ "$RANK" = 0 ] || exec sleep 600
until [ "$(ls "$barrier"-* | wc -l)" = 4 ]; do sleep 0.1; done
rm "$barrier"-*
if [ "$VOLLEY_JOB_NAME" = committed ]; then volley checkpoint commit --step 1; else sleep 5; fi
exit 1
END
cat >ranks.yaml <<'END'
command: [sh, ranks.sh]
multiNode: {nodes: 2, ranksPerNode: 2, shareFiles: true}
resources: {cpu: 0.1}
checkpoint: {dir: out, resumeArgs: [--resume]}
outputs: [out]
END
fail_ranks() {
  for name in committed automatic; do volley run ranks.yaml --set name=$name "$@" || true; done
}
