command: [/bin/true]
resources: {gpu: 5000}
