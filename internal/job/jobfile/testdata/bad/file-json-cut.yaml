command: [prog, "{lr}"]
sweep:
  sampler: file
  file: cut.jsonl
