command: [/bin/true]
multiNode: {nodes: {min: 5, max: 4}}
