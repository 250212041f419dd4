command: [/bin/true]
estimate: 10
