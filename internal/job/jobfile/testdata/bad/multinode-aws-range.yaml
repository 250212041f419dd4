command: [/bin/true]
multiNode: {nodes: 4, groups: [{targetNodes: "0:"}]}
