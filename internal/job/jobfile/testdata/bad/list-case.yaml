command: [prog, "{lr}"]
sweep:
  sampler: list
  points:
    - {lr: 1, LR: 2}
