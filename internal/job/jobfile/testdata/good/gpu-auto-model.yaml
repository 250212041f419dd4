command: [prog]
array: 2
resources: {gpu: {share: auto, model: H200}}
