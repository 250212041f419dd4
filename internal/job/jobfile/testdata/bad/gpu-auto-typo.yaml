command: [/bin/true]
array: 3
resources: {gpu: aut}
