command: [prog, "{a}"]
sweep: {sampler: lhs, points: 3, seed: 0, params: {a: {float: [0, 1]}}}
