command: [prog, "{lr}"]
sweep:
  sampler: list
  points: []
