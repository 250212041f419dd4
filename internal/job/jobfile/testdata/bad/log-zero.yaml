command: [prog, "{lr}"]
sweep:
  params:
    lr: {log: [0, 1], steps: 3}
