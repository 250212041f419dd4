command: [prog, "{record}"]
map: {over: data/a.csv, shard: {rows: 2}}
