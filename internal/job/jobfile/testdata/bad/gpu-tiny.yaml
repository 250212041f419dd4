command: [/bin/true]
resources: {gpu: 0.001}
