command: [/bin/true]
multiNode: {ranksPerNode: 8}
