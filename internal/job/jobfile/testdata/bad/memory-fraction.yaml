command: [/bin/true]
resources: {memory: 0.3B}
