run: 'wc {records} {first} {count}'
map: {over: data/rows.csv, format: lines, shard: {bytes: 8B}}
