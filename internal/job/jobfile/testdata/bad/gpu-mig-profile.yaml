command: [/bin/true]
resources: {gpu: {mig: one}}
