command: [prog, "{lr}"]
sweep:
  params: {"lr=1": [1], index: [2], lr: [3]}
