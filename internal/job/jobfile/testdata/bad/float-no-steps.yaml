command: [prog, "{lr}"]
sweep:
  params:
    lr: {float: [0, 1]}
