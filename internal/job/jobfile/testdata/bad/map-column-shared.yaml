command: [prog, "{id}"]
map: {over: data/a.csv, shard: {rows: 2}}
