nme: x
command: [/bin/true]
