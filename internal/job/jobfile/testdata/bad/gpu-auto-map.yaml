command: [/bin/true]
array: 3
resources: {gpu: {count: 2, share: auto, memory: 1GiB}}
