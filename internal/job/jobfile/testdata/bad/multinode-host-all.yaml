command: [/bin/true]
multiNode:
  nodes: 3
  groups: [{nodes: "0:", hostOnly: true}]
