command: [/bin/true]
multiNode: {nodes: {min: 2}}
