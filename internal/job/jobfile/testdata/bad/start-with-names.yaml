command: [prog, "{lr}"]
sweep:
  sampler: random
  points: 4
  startWith: [{lr: 1}, {dpeth: 2, seed: 1}]
  params: {lr: [1, 2], depth: [2, 3], seed: {repeat: 2}}
