command: [prog, "{a}", "{b}"]
sweep:
  params:
    a: {repeat: 9223372036854775807}
    b: {repeat: 2}
