command: [/bin/true]
name: a
priority: 1
name: b
