command: [/bin/true]
resources: {gpu: {share: 2}}
