command: [prog]
map: {over: data/a.csv, serve: true, shard: {target: 20s}}
checkpoint: {every: 5m}
dependsOn: [{job: first, type: N_TO_N}]
