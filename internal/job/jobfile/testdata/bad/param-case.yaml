command: [prog, "{lr}", "{LR}"]
sweep:
  params:
    lr: [1, 2]
    LR: [3, 4]
