command: [prog, "{lr}"]
sweep:
  sampler: random
  points: 3
  seed: -1
  params: {lr: [1, 2]}
