command: [/bin/true]
multiNode: {nodes: 4, hold: 2d}
