command: [prog, "{lr}"]
sweep:
  sampler: file
  file: points.csv
