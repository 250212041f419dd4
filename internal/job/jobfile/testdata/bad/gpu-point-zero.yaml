command: [/bin/true]
resources: {gpu: 2.0}
