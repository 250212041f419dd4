command: [/bin/true]
partition: gpu
