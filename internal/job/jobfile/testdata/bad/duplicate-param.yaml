command: [prog, "{lr}"]
sweep:
  params: {lr: [1], lr: [2]}
