command: [/bin/true]
resources:
  gpu: {share: auto, model: H200}
