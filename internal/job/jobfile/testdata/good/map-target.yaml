run: wc {records}
map: {over: data/rows.jsonl, shard: {target: 1m}}
