command: [prog, "{lr}"]
sweep:
  sampler: file
  file: header.csv
