command: [/bin/true]
limits: [a, b, c, d, e, f, g, h, i]
