command: [/bin/true]
multiNode: {nodes: 0}
