command: [prog, "{lr}"]
sweep:
  sampler: lhs
  points: 9223372036854775807
  params: {lr: {float: [0, 1]}}
