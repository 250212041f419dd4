command: [/bin/true]
multiNode: {numNodes: 4, mainNode: 0, nodeRangeProperties: [{targetNodes: "0:"}]}
