command: [/bin/true]
multiNode: {nodes: 3, groups: [{nodes: "1:3", run: ./worker}]}
