command: [/bin/true]
concurrency: "50"
