command: [/bin/true]
colour: red
