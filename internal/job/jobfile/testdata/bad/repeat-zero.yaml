command: [prog, "{lr}"]
sweep:
  params: {lr: {repeat: 0}}
