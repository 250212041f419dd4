command: [prog]
array: 2
resources: {gpu: auto}
