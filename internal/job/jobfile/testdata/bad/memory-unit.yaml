command: [/bin/true]
resources: {memory: 512M}
