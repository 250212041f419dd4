command: [prog, "{lr}"]
sweep:
  sampler: sobol
  params: {lr: {log: [1e-4, 1]}}
