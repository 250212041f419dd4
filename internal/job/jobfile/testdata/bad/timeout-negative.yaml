command: [/bin/true]
timeout: -5s
