command: [prog, "{lr}"]
sweep:
  params: {lr: {int: [0, 9], scale: log, steps: 3}}
