command: [/bin/true]
multiNode: {nodes: 4096, ranksPerNode: 1024}
