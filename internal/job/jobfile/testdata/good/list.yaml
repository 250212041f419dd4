command: [prog, "{lr}", "{opt}"]
sweep:
  sampler: list
  points:
    - {lr: 0.1, opt: adam}
    - {lr: 1e-2}
    - {opt: sgd, lr: ~, deep: true}
