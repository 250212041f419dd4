command: [/bin/true]
env: {A: 1, A: 2}
labels: {x: 1, x: 2}
