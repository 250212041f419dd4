command: [prog, "{lr}"]
sweep:
  sampler: file
  file: train.py
