command: [/bin/true]
resources: {gpu: a100}
