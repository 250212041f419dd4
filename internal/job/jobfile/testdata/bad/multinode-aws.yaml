command: [/bin/true]
nodeProperties: {numNodes: 4}
