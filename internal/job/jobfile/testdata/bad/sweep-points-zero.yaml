command: [prog, "{lr}"]
sweep:
  sampler: sobol
  points: 0
  params: {lr: {log: [1e-4, 1]}}
