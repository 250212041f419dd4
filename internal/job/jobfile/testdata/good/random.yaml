command: [prog, "{a}"]
sweep: {sampler: random, points: 3, params: {a: {float: [0, 1]}}}
