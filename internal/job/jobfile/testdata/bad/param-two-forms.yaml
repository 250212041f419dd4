command: [prog, "{lr}"]
sweep:
  params: {lr: {log: [1e-4, 1], float: [0, 1], steps: 3}}
