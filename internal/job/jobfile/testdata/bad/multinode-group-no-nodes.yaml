command: [/bin/true]
multiNode: {nodes: 3, groups: [{run: ./worker}]}
