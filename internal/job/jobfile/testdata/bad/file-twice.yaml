command: [prog, "{lr}"]
sweep:
  sampler: file
  file: twice.csv
