command: [/bin/true]
inputs: data
