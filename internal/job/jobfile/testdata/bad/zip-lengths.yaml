command: [prog, "{a}", "{b}"]
sweep:
  sampler: zip
  params:
    a: [1, 2, 3]
    b: [1, 2]
