multiNode:
  nodes: {min: 2, max: 3}
  groups: [{nodes: ":1", hostOnly: true}, {nodes: "2", run: ./worker}]
