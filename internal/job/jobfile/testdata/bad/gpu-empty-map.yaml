command: [/bin/true]
resources: {gpu: {}}
