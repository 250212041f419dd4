command: [/bin/true]
concurrency: 0b11
