command: [/bin/true]
multiNode: {nodes: 4, ranksPerNode: 2000}
