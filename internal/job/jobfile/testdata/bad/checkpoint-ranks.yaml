run: ./train
multiNode: {nodes: {min: 1, max: 2}}
checkpoint: {every: 5m, ranks: own}
