command: [prog, "{lr}"]
sweep: {sampler: random, points: 2, startWith: {lr: 1}, params: {lr: [1, 2]}}
