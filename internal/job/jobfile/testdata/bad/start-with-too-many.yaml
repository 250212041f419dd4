command: [prog, "{lr}"]
sweep: {sampler: random, points: 1, startWith: [{lr: 1}, {lr: 2}], params: {lr: [1, 2]}}
