command: [/bin/true]
resources: {gpu: auto}
