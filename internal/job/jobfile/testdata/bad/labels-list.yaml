command: [/bin/true]
labels: [a, b]
