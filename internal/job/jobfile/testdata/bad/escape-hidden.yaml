command: [/bin/true]
env: {A: "\x1b[31m", B: "\0"}
