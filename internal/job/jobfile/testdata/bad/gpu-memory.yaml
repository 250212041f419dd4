command: [/bin/true]
resources: {gpu: {memory: 40}}
