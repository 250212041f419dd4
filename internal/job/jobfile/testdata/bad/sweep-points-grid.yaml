command: [prog, "{lr}"]
sweep:
  points: 5
  params: {lr: [1]}
