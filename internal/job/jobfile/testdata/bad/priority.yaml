command: [/bin/true]
priority: 10000
