command: [/bin/true]
resources: {memory: 99999999TiB}
