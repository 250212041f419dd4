command: [/bin/true]
concurrency: 2
multiNode: {nodes: 4}
