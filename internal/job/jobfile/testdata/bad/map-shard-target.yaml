command: [prog, "{records}"]
map: {over: data/a.csv, shard: {target: 60}}
