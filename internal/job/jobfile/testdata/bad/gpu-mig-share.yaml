command: [/bin/true]
resources: {gpu: {mig: 1g.18gb, share: 0.5}}
