command: [prog, "{records}"]
map: {over: data/a.csv, shard: {bytes: -1B}}
