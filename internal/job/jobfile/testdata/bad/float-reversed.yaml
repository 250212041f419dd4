command: [prog, "{lr}"]
sweep:
  params: {lr: {float: [1, 0], steps: 2}}
