command: [/bin/true]
array: 0
