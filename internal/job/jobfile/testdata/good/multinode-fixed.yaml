command: [prog]
multiNode: {nodes: {min: 4, max: 4}}
