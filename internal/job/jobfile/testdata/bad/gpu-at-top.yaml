command: [/bin/true]
gres: gpu:2
