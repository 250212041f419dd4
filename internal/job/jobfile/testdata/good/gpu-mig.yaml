command: [prog]
resources: {gpu: {mig: MIG 1G.18GB, count: 2}}
