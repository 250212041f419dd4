command: [/bin/true]
multiNode:
  nodes: 3
  end: main
  groups: [{nodes: "0:1", hostOnly: true}]
