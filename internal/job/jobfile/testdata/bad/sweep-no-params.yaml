command: [prog, "{lr}"]
sweep:
  sampler: grid
