command: [prog, "{lr}"]
sweep:
  sampler: file
  file: points.csv
  params: {lr: [1]}
  points: 3
