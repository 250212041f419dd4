command: [prog, "{lr}"]
sweep:
  sampler: random
  points: [{lr: 1}]
  params: {lr: {log: [1e-4, 1]}}
