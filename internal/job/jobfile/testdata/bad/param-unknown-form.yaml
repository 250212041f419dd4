command: [prog, "{lr}"]
sweep:
  params: {lr: {lgo: [1e-4, 1], steps: 3}}
