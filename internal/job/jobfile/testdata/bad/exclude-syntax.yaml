command: [prog, "{lr}"]
sweep:
  params: {lr: [1, 2]}
  exclude: "lr > > 1"
