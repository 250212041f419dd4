command: [/bin/true]
resources: {gpu: 1g.18gb}
