command: [/bin/true]
limits: {key: example.com}
