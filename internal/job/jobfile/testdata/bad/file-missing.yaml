command: [prog, "{lr}"]
sweep:
  sampler: file
  file: pionts.csv
