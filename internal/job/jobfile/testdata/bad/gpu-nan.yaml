command: [/bin/true]
resources: {gpu: .nan}
