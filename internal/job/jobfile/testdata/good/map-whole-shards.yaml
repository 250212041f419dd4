run: prog {records} > out-$VOLLEY_INDEX
map: {over: data/rows.csv, shard: {rows: 2}, onError: skip}
