command: [prog, "{lr}"]
sweep:
  params: {lr: [0xffffffffffffffff, .inf]}
