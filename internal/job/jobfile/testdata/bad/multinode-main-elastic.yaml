command: [/bin/true]
multiNode: {nodes: {min: 2, max: 4}, main: 3}
