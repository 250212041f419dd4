command: [/bin/true]
multiNode: {nodes: 4, main: 4}
