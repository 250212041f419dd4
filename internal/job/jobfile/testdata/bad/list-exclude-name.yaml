command: [prog, "{lr}"]
sweep:
  sampler: list
  points: [{lr: 1, depth: 2}]
  exclude: dpth > 0
