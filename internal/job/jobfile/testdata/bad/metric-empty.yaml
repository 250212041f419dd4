command: [/bin/true]
metric: {name: "", goal: max}
