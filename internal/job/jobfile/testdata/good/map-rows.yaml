run: wc {records}
map: {over: data/rows.csv, shard: {rows: 2}}
