command: [prog, "{a}", "{b}"]
sweep: {sampler: zip, params: {a: [1, 2], b: [x, y]}}
