command: [prog, "{a}", "{b}"]
sweep:
  params:
    a: {values: [1, 2], when: b == 1}
    b: {values: [1, 2], when: a == 1}
