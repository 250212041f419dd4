command: [prog, "{lr}"]
sweep:
  params: {lr: {int: [1, 9], steps: 3}}
