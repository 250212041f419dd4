command: [/bin/true]
resources: {memory: -5MiB}
