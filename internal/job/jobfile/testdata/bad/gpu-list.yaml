command: [/bin/true]
resources: {gpu: [1, 2]}
