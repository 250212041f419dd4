command: [prog, "{lr}"]
sweep:
  sampler: gird
  params: {lr: [1]}
