command: [prog]
map: {over: data/a.csv, shard: {}}
