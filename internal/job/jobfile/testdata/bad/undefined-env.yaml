command: [/bin/true]
env: {A: "{a}", B: "x{index}"}
