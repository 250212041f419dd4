command: [/bin/true]
multiNode: {nodes: 4, hold: 30, slurm: 1}
