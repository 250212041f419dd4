command: [/bin/true]
timeout: 10 parsecs
