command: [prog, "{a}{b}{c}{d}{e}{f}{g}{h}{i}{j}"]
sweep:
  params:
    a: {range: [0, 10, 3]}
    b: {range: [-2, 2]}
    c: {float: [0, 1], steps: 3}
    d: {float: [1, 100], scale: log, steps: 3}
    e: {int: [1, 1024], scale: log, steps: 11}
    f: {values: [1, 2.5, text, true, "1"]}
    g: {choice: [x]}
    h: one
    i: [1e-4, 1E5, -.5, +3, 0x10, 0o17, 017, 1_000, on]
    j: {log: [1e-4, 1], steps: 2, when: g == "x"}
