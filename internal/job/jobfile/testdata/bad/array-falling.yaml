command: [/bin/true]
array: 1-9,7-3
