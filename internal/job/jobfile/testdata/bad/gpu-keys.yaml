command: [/bin/true]
resources:
  gpu: {type: H200}
