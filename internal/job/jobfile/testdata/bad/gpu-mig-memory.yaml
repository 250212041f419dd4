command: [/bin/true]
resources: {gpu: {memory: 1GiB, mig: 1g.18gb}}
