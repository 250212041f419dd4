command: [prog, "{lr}"]
sweep:
  params: {lr: {log: ["1e-4", 1], steps: 2}}
