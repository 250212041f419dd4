command: [/bin/true]
multiNode: {nodes: 3, groups: [{nodes: "7:", run: ./worker}]}
