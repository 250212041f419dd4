command: [/bin/true]
array: 1e6
