command: [/bin/true]
multiNode: {nodes: 4, end: any}
