command: [prog, "{lr}"]
sweep:
  params: {lr: {range: [5, 5]}}
