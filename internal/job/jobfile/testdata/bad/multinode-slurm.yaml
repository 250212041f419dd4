command: [/bin/true]
nodes: 4
ntasks-per-node: 8
gpus-per-node: 8
