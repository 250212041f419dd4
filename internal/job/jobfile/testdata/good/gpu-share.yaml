command: [prog]
resources: {gpu: 0.125}
