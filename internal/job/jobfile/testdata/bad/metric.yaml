command: [/bin/true]
metric: {name: loss, goal: low}
