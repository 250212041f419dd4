command: [/bin/true]
resources: {cpu: 0.0001}
