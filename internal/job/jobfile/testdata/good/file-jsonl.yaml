command: [prog, "{lr}"]
sweep: {sampler: file, file: points.jsonl, exclude: lr > 5}
