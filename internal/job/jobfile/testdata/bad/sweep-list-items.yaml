command: [prog, "{lr}"]
sweep:
  sampler: list
  points: [{lr: 1}, 2, {"l=r": 3}, {lr: [.inf]}]
