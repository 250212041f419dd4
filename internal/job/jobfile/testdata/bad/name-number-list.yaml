name: [a]
command: [/bin/true]
