command: [/bin/true]
limits: {tokens: 1800}
