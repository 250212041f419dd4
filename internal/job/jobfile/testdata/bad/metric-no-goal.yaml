command: [/bin/true]
metric: {name: loss}
