command: [/bin/true]
multiNode: {nodes: 3, groups: [{nodes: "2:1", run: ./worker}]}
