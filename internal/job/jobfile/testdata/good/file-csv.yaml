command: [prog, "{lr}", "{opt}"]
sweep: {sampler: file, file: points.csv}
