command: [/bin/true]
resources: {cpu: 1
timeout: 5s
