command: [/bin/true]
resources: {gpu: true}
