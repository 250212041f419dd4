command: [/bin/true]
resources: {gpu: {share: half}}
