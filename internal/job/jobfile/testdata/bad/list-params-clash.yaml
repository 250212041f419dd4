command: [prog, "{lr}"]
sweep: {sampler: list, points: [{lr: 1, Seed: 2}], params: {seed: {repeat: 2}}}
