command: [prog, "{lr}"]
sweep:
  params:
    lr:
