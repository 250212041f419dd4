command: [prog, "{lr}"]
sweep:
  params: {lr: {steps: 3}}
