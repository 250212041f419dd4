command: [prog]
map: {over: data/a.csv, shard: {rows: 2, bytes: 1MiB}}
