command: [prog, --lr, "{lr}", --depth, "{dpeth}"]
sweep:
  params: {lr: [0.1, 0.2], depth: [1, 2]}
