command: [prog]
env: {A: "a\0b"}
