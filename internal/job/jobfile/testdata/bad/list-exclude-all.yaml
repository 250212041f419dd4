command: [prog, "{lr}"]
sweep:
  sampler: list
  points: [{lr: 1}, {lr: 2}]
  exclude: lr > 0
