run: [a, b]
