command: [/bin/true]
timeout: 600
