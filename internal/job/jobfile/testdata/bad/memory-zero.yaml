command: [/bin/true]
resources: {memory: 0MiB}
