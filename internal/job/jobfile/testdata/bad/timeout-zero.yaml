command: [/bin/true]
timeout: 0s
