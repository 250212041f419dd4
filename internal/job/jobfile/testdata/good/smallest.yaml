command: [/bin/true]
