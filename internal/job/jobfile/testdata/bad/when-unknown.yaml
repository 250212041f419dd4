command: [prog, "{a}"]
sweep:
  params:
    a: {values: [1, 2], when: opt == "sgd"}
