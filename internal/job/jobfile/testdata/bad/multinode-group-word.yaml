command: [/bin/true]
multiNode: {nodes: 3, groups: [{nodes: rest, run: ./worker}]}
