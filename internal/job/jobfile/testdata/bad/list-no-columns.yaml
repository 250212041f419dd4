command: [prog]
sweep: {sampler: list, points: [{}, {}]}
