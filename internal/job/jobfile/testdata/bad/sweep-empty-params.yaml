command: [prog, "{lr}"]
sweep:
  params: {}
