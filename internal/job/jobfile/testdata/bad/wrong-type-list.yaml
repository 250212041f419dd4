command: [/bin/true, [a, b]]
