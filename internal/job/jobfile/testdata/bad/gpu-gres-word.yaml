command: [/bin/true]
resources: {gpu: "gpu:a100:2"}
