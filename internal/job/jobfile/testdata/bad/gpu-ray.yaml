command: [/bin/true]
resources: {num_gpus: 1}
