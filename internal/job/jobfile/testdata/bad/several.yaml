command: [/bin/true]
concurency: 5
resources: {memory: 5}
priority: high
