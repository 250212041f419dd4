command: [/bin/true]
multiNode: {nodes: 4}
resources: {gpu: auto}
