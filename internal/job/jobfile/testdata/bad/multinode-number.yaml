command: [/bin/true]
multiNode: 4
