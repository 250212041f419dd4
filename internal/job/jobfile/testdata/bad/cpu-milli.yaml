command: [/bin/true]
resources: {cpu: 500m}
