command: [/bin/true]
multiNode: {nodes: 4}
array: 3
