command: [/bin/true]
sweep: {params: {x: [1, 2]}}
multiNode: {nodes: 4}
