command: [prog, "{a}"]
sweep:
  params:
    b: [x, y]
    a: {values: [1, 2], when: b > 3}
