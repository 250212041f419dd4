command: [prog, "{lr}"]
sweep:
  params: {lr: {int: [1, 2.5]}}
